package org.baokit.spring;

import org.baokit.BaokitException;
import org.springframework.boot.diagnostics.AbstractFailureAnalyzer;
import org.springframework.boot.diagnostics.FailureAnalysis;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.Order;

/**
 * A failure that stops the application's start, a refresh or a lazy bean, with advice. It never
 * contains a secret.
 */
final class StartupException extends RuntimeException {
  private static final long serialVersionUID = 1;

  private final String description;
  private final String advice;

  StartupException(String description, String advice) {
    super(description + ": " + advice);
    this.description = description;
    this.advice = advice;
  }

  StartupException(String task, BaokitException cause) {
    this(task, cause, cause.getAdvice());
  }

  StartupException(String task, BaokitException cause, String advice) {
    super(
        "could not " + task + ": " + cause.getMessage().replace(cause.getAdvice(), advice), cause);
    this.description = getMessage().replace("; " + advice, "");
    this.advice = advice;
  }

  /** Restores the thread's interrupt status, and returns the exception to throw. */
  static StartupException interrupted(String task) {
    Thread.currentThread().interrupt();
    return new StartupException(
        "could not " + task + ", because the thread was interrupted",
        "start the application again");
  }

  FailureAnalysis analysis() {
    return new FailureAnalysis("baokit: " + description, advice, this);
  }

  /** Reports the failure without a stack trace. */
  @Order(Ordered.HIGHEST_PRECEDENCE)
  static final class Analyzer extends AbstractFailureAnalyzer<StartupException> {
    @Override
    protected FailureAnalysis analyze(Throwable root, StartupException failure) {
      return failure.analysis();
    }
  }
}

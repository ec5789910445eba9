package org.baokit.spring;

import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;

/**
 * Checks that OpenBao accepts the client's token.
 *
 * <p>A failure is {@code DEGRADED}, which Boot leaves out of the overall status: a restart wouldn't
 * help, and would lose the secrets that the application has.
 */
final class HealthCheck {
  /** Less than the default timeout of a Kubernetes probe. */
  private static final long WAIT_MILLIS = 500;

  private static final long DEADLINE_SECONDS = 5;

  private final BlockingClient client;
  private CompletableFuture<Result> request;

  /** The result for callers that can't wait for the request. */
  private volatile Result fallback = Result.SLOW;

  HealthCheck(BlockingClient client) {
    this.client = client.withTimeout(DEADLINE_SECONDS, TimeUnit.SECONDS);
  }

  Result run() {
    return sharedRequest()
        .copy()
        .completeOnTimeout(fallback, WAIT_MILLIS, TimeUnit.MILLISECONDS)
        .join();
  }

  private synchronized CompletableFuture<Result> sharedRequest() {
    if (request == null || request.isDone()) {
      request = CompletableFuture.supplyAsync(this::lookUpToken, HealthCheck::startThread);
    }
    return request;
  }

  private static void startThread(Runnable task) {
    Thread thread = new Thread(task, "baokit-health");
    thread.setDaemon(true);
    thread.start();
  }

  private Result lookUpToken() {
    try {
      client.request("GET", "auth/token/lookup-self").close();
      fallback = Result.SLOW;
      return Result.UP;
    } catch (BaokitException error) {
      fallback = Result.degraded(Map.of("error", error.getCode(), "advice", error.getAdvice()));
    } catch (InterruptedException error) {
      Thread.currentThread().interrupt();
    }
    return fallback;
  }

  record Result(String status, Map<String, String> details) {
    static final Result UP = new Result("UP", Map.of());
    static final Result SLOW = degraded(Map.of("error", "no result within " + WAIT_MILLIS + " ms"));

    static Result degraded(Map<String, String> details) {
      return new Result("DEGRADED", details);
    }
  }
}

package org.baokit.spring;

import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;

/**
 * Checks that OpenBao accepts the client's token.
 *
 * <p>A failure is {@code DEGRADED}, which Boot leaves out of the overall status: a restart wouldn't
 * help, and would lose the secrets that the application has.
 */
final class HealthCheck implements HealthIndicator {
  /** Less than the default timeout of a Kubernetes probe. */
  private static final long WAIT_MILLIS = 500;

  private static final long DEADLINE_SECONDS = 5;
  private static final Health SLOW =
      degraded(Map.of("error", "no result within " + WAIT_MILLIS + " ms"));

  private final BlockingClient client;
  private CompletableFuture<Health> request;

  /** The result for callers that can't wait for the request. */
  private volatile Health fallback = SLOW;

  HealthCheck(BlockingClient client) {
    this.client = client.withTimeout(DEADLINE_SECONDS, TimeUnit.SECONDS);
  }

  @Override
  public Health health() {
    return sharedRequest()
        .copy()
        .completeOnTimeout(fallback, WAIT_MILLIS, TimeUnit.MILLISECONDS)
        .join();
  }

  private synchronized CompletableFuture<Health> sharedRequest() {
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

  private Health lookUpToken() {
    try {
      client.request("GET", "auth/token/lookup-self").close();
      fallback = SLOW;
      return Health.up().build();
    } catch (BaokitException error) {
      fallback = degraded(Map.of("error", error.getCode(), "advice", error.getAdvice()));
    } catch (InterruptedException error) {
      Thread.currentThread().interrupt();
    }
    return fallback;
  }

  private static Health degraded(Map<String, String> details) {
    return Health.status("DEGRADED").withDetails(details).build();
  }
}

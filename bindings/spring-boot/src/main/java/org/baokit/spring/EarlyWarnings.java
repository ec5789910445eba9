package org.baokit.spring;

import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import org.apache.commons.logging.LogFactory;
import org.springframework.boot.logging.DeferredLog;

/** Holds baokit's warnings until logging is configured, because Boot discards earlier messages. */
final class EarlyWarnings extends Handler {
  private static final String LOGGER = "baokit";

  private final DeferredLog log = new DeferredLog();

  void collect(Runnable task) {
    Logger logger = Logger.getLogger(LOGGER);
    logger.addHandler(this);
    try {
      task.run();
    } finally {
      logger.removeHandler(this);
    }
  }

  @Override
  public void publish(LogRecord warning) {
    log.warn(warning.getMessage());
  }

  @Override
  public void flush() {
    log.replayTo(LogFactory.getLog(LOGGER));
  }

  @Override
  public void close() {}
}

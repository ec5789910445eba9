package org.baokit.spring;

import org.springframework.boot.SpringBootVersion;
import org.springframework.boot.context.event.ApplicationEnvironmentPreparedEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.Order;

/**
 * Stops the start on Boot 3, before the configuration is loaded. Its Flyway customizer has another
 * package, so Flyway would ignore the owner role and migrate as the leased user.
 */
@Order(Ordered.HIGHEST_PRECEDENCE)
final class BootVersionCheck implements ApplicationListener<ApplicationEnvironmentPreparedEvent> {
  @Override
  public void onApplicationEvent(ApplicationEnvironmentPreparedEvent event) {
    String version = SpringBootVersion.getVersion();
    if (version != null && version.matches("[23]\\..*")) {
      throw new StartupException(
          "the starter needs Spring Boot 4, but the application has " + version,
          "upgrade Spring Boot");
    }
  }
}

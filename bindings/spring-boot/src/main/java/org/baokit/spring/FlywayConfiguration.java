package org.baokit.spring;

import java.sql.SQLException;
import javax.sql.DataSource;
import org.baokit.BlockingKept;
import org.baokit.KeptDataSource;
import org.flywaydb.core.api.configuration.FluentConfiguration;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.context.annotation.Bean;
import org.springframework.core.env.Environment;

/** Gives Flyway its own connections. Its customizer has different packages in Boot 3 and 4. */
final class FlywayConfiguration {
  private FlywayConfiguration() {}

  @ConditionalOnClass(
      name = {
        "org.flywaydb.core.Flyway",
        "org.springframework.boot.autoconfigure.flyway.FlywayConfigurationCustomizer"
      })
  static final class Boot3 {
    @Bean
    org.springframework.boot.autoconfigure.flyway.FlywayConfigurationCustomizer
        baokitFlywayCustomizer(BeanFactory beans, Environment environment) {
      return flyway -> customize(flyway, beans, environment);
    }
  }

  @ConditionalOnClass(
      name = {
        "org.flywaydb.core.Flyway",
        "org.springframework.boot.flyway.autoconfigure.FlywayConfigurationCustomizer"
      })
  static final class Boot4 {
    @Bean
    org.springframework.boot.flyway.autoconfigure.FlywayConfigurationCustomizer
        baokitFlywayCustomizer(BeanFactory beans, Environment environment) {
      return flyway -> customize(flyway, beans, environment);
    }
  }

  private static void customize(
      FluentConfiguration flyway, BeanFactory beans, Environment environment) {
    String role = environment.getProperty(ClientSettings.OWNER_ROLE, "");
    if (environment.containsProperty("spring.flyway.user")) {
      if (!role.isEmpty()) {
        throw new StartupException(
            "spring.flyway.user conflicts with " + ClientSettings.OWNER_ROLE, "remove one of them");
      }
      return;
    }
    KeptDataSource pool = pool(flyway, beans, environment);
    if (pool == null) {
      if (role.isEmpty()) {
        return;
      }
      throw new StartupException(
          ClientSettings.OWNER_ROLE + " has no effect, because Flyway doesn't use a KeptDataSource",
          "remove it, or give Flyway that pool");
    }
    if (role.isEmpty()) {
      throw new StartupException(
          "Flyway would create tables as a temporary user, which PostgreSQL then can't drop",
          "set "
              + ClientSettings.OWNER_ROLE
              + " to the role that owns the tables, or to none if the user may own them");
    }
    String url = environment.getProperty("spring.flyway.url", pool.getJdbcUrl());
    BlockingKept credential =
        beans.getBean(BaokitDataSourceAutoConfiguration.CREDENTIAL, BlockingKept.class);
    flyway.dataSource(new OwnerDataSource(url, pool, credential, role));
  }

  /** Returns the pool that Flyway would use, or null if the application has chosen another. */
  private static KeptDataSource pool(
      FluentConfiguration flyway, BeanFactory beans, Environment environment) {
    // With a URL, Boot has derived a plain DataSource from the bean.
    DataSource chosen =
        environment.containsProperty("spring.flyway.url")
            ? beans.getBeanProvider(DataSource.class).getIfUnique()
            : flyway.getDataSource();
    try {
      // Tracing libraries wrap the bean.
      boolean isKept = chosen != null && chosen.isWrapperFor(KeptDataSource.class);
      return isKept ? chosen.unwrap(KeptDataSource.class) : null;
    } catch (SQLException error) {
      return null;
    }
  }
}

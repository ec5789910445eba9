package org.baokit.spring;

import com.zaxxer.hikari.HikariConfig;
import java.util.List;
import javax.sql.DataSource;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.BlockingKept;
import org.baokit.KeptDataSource;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBooleanProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.core.env.Environment;
import org.springframework.util.StringUtils;

/**
 * Provides a {@link KeptDataSource} for {@code baokit.datasource.credential}.
 *
 * <p>The pool depends on the credential, and the credential on the client, so Spring closes them in
 * that order.
 */
@AutoConfiguration(
    after = BaokitAutoConfiguration.class,
    beforeName = {
      "org.springframework.boot.autoconfigure.jdbc.DataSourceAutoConfiguration",
      "org.springframework.boot.jdbc.autoconfigure.DataSourceAutoConfiguration"
    })
@ConditionalOnBooleanProperty(name = ClientSettings.ENABLED, matchIfMissing = true)
@ConditionalOnProperty(ClientSettings.CREDENTIAL)
@EnableConfigurationProperties
@Import({
  BaokitDataSourceAutoConfiguration.Pool.class,
  FlywayConfiguration.Boot3.class,
  FlywayConfiguration.Boot4.class
})
public final class BaokitDataSourceAutoConfiguration {
  static final String CREDENTIAL = "baokitCredential";
  static final String POOL = "dataSource";

  BaokitDataSourceAutoConfiguration() {}

  @Bean(CREDENTIAL)
  BlockingKept baokitCredential(BlockingClient client, Environment environment) {
    String task = "obtain " + ClientSettings.CREDENTIAL;
    try {
      return client.keep(environment.getRequiredProperty(ClientSettings.CREDENTIAL));
    } catch (BaokitException error) {
      throw new StartupException(task, error);
    } catch (InterruptedException error) {
      throw StartupException.interrupted(task);
    }
  }

  /** An application that defines its own pools can still inject the credential. */
  @ConditionalOnMissingBean(DataSource.class)
  static final class Pool {
    private static final List<String> CONFLICTS =
        List.of("username", "password", "hikari.username", "hikari.password", "jndi-name");

    @Bean(POOL)
    @ConfigurationProperties("spring.datasource.hikari")
    KeptDataSource dataSource(
        @Qualifier(CREDENTIAL) BlockingKept credential, Environment environment) {
      rejectConflicts(environment);
      // Boot's DataSourceProperties has different packages in Boot 3 and 4.
      HikariConfig config = new HikariConfig();
      config.setJdbcUrl(environment.getProperty("spring.datasource.url"));
      config.setPoolName(environment.getProperty("spring.datasource.name"));
      String driver = environment.getProperty("spring.datasource.driver-class-name");
      if (StringUtils.hasText(driver)) {
        config.setDriverClassName(driver);
      }
      return new KeptDataSource(config, credential);
    }

    private static void rejectConflicts(Environment environment) {
      for (String name : CONFLICTS) {
        if (environment.containsProperty("spring.datasource." + name)) {
          throw conflict(name);
        }
      }
      if (!environment
          .getProperty("spring.datasource.type", "")
          .matches("|com\\.zaxxer\\.hikari\\.HikariDataSource")) {
        throw conflict("type");
      }
      if (!environment.containsProperty("spring.datasource.url")
          && !environment.containsProperty("spring.datasource.hikari.jdbc-url")) {
        throw new StartupException(
            ClientSettings.CREDENTIAL + " is set without a database", "set spring.datasource.url");
      }
    }

    private static StartupException conflict(String name) {
      return new StartupException(
          "spring.datasource." + name + " conflicts with " + ClientSettings.CREDENTIAL,
          "remove one of them");
    }
  }
}

package org.baokit.spring;

import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.util.List;
import javax.sql.DataSource;
import org.apache.commons.logging.LogFactory;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.BlockingKept;
import org.baokit.KeptDataSource;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBooleanProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingClass;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.jdbc.autoconfigure.JdbcConnectionDetails;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Conditional;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.Environment;
import org.springframework.util.StringUtils;

/**
 * Provides a {@link KeptDataSource} for {@code baokit.datasource.credential}, unless the
 * application defines a {@link DataSource}. Its own pool can still inject the credential.
 *
 * <p>The pool depends on the credential, and the credential on the client, so Spring closes them in
 * that order.
 */
@AutoConfiguration(
    after = BaokitAutoConfiguration.class,
    beforeName = BaokitDataSourceAutoConfiguration.BOOT_POOL)
@ConditionalOnBooleanProperty(name = ClientSettings.ENABLED, matchIfMissing = true)
@Import({
  BaokitDataSourceAutoConfiguration.PoolFromProperties.class,
  BaokitDataSourceAutoConfiguration.PoolFromDetails.class,
  BaokitDataSourceAutoConfiguration.MissingHikari.class,
  MigrationConfiguration.class
})
public final class BaokitDataSourceAutoConfiguration {
  static final String BOOT_POOL =
      "org.springframework.boot.jdbc.autoconfigure.DataSourceAutoConfiguration";
  static final String DETAILS = "org.springframework.boot.jdbc.autoconfigure.JdbcConnectionDetails";
  static final String HIKARI = "com.zaxxer.hikari.HikariDataSource";
  static final String CREDENTIAL = "baokitCredential";
  static final String POOL = "dataSource";

  private static final String PREFIX = "spring.datasource.";

  BaokitDataSourceAutoConfiguration() {}

  /** Runs before any bean, such as a migration, can use an inherited pool. */
  @Bean
  @Conditional(PropertyConditions.Credential.class)
  static BeanFactoryPostProcessor baokitInheritedPoolCheck() {
    return ChildContext::checkPool;
  }

  /** Lazy, so that no user is created if the pool doesn't need one. */
  @Bean(CREDENTIAL)
  @Lazy
  @Conditional(PropertyConditions.Credential.class)
  BlockingKept baokitCredential(BlockingClient client, ConfigurableEnvironment environment) {
    String task = "obtain " + ClientSettings.CREDENTIAL;
    String uri = environment.getRequiredProperty(ClientSettings.CREDENTIAL);
    try {
      return client.keep(uri);
    } catch (BaokitException error) {
      throw new StartupException(task, error, DefaultMounts.of(environment).advice(uri, error));
    } catch (InterruptedException error) {
      throw StartupException.interrupted(task);
    }
  }

  @Conditional(PropertyConditions.Credential.class)
  @ConditionalOnClass(name = HIKARI)
  @ConditionalOnMissingBean(value = DataSource.class, type = DETAILS)
  @EnableConfigurationProperties
  @Import(PoolPostProcessor.Registration.class)
  static final class PoolFromProperties {
    @Bean(POOL)
    @ConfigurationProperties(PREFIX + "hikari")
    KeptDataSource dataSource(
        @Qualifier(CREDENTIAL) BlockingKept credential, Environment environment) {
      rejectConflicts(environment);
      String url = environment.getProperty(PREFIX + "url");
      if (url == null && !environment.containsProperty(PREFIX + "hikari.jdbc-url")) {
        throw new StartupException(
            ClientSettings.CREDENTIAL + " is set without a database", "set spring.datasource.url");
      }
      String driver = environment.getProperty(PREFIX + "driver-class-name");
      return new KeptDataSource(config(url, driver, environment), credential);
    }

    static HikariConfig config(String url, String driver, Environment environment) {
      HikariConfig config = new HikariConfig();
      config.setJdbcUrl(url);
      config.setPoolName(environment.getProperty(PREFIX + "name"));
      if (StringUtils.hasText(driver)) {
        config.setDriverClassName(driver);
      }
      return config;
    }
  }

  /** A {@code JdbcConnectionDetails} bean overrides the properties, as it does in Boot's pool. */
  @Conditional(PropertyConditions.Credential.class)
  @ConditionalOnBean(type = DETAILS)
  @ConditionalOnClass(name = HIKARI)
  @ConditionalOnMissingBean(DataSource.class)
  @EnableConfigurationProperties
  @Import(PoolPostProcessor.Registration.class)
  static final class PoolFromDetails {
    @Bean(POOL)
    @ConfigurationProperties(PREFIX + "hikari")
    HikariDataSource dataSource(BeanFactory beans, Environment environment) {
      JdbcConnectionDetails details = beans.getBean(JdbcConnectionDetails.class);
      HikariConfig config =
          PoolFromProperties.config(
              details.getJdbcUrl(), details.getDriverClassName(), environment);
      if (!StringUtils.hasText(details.getUsername())) {
        rejectConflicts(environment);
        return new KeptDataSource(config, beans.getBean(CREDENTIAL, BlockingKept.class));
      }
      LogFactory.getLog("baokit")
          .warn(
              ClientSettings.CREDENTIAL
                  + " is not used, because the JdbcConnectionDetails bean has a username; clear"
                  + " the property, or return null as the username");
      // The constructor that takes a config would start the pool before its properties are bound.
      HikariDataSource pool = new HikariDataSource();
      config.copyStateTo(pool);
      pool.setUsername(details.getUsername());
      pool.setPassword(details.getPassword());
      return pool;
    }
  }

  @Conditional(PropertyConditions.Credential.class)
  @ConditionalOnMissingClass(HIKARI)
  @ConditionalOnMissingBean(DataSource.class)
  static final class MissingHikari {
    @Bean(POOL)
    DataSource dataSource() {
      throw new StartupException(
          ClientSettings.CREDENTIAL + " needs HikariCP, which isn't on the class path",
          "add com.zaxxer:HikariCP, or define a DataSource that uses the BlockingKept bean");
    }
  }

  private static void rejectConflicts(Environment environment) {
    for (String name : List.of("username", "password", "jndi-name")) {
      if (StringUtils.hasText(environment.getProperty(PREFIX + name))) {
        throw conflict(name);
      }
    }
    // These are bound to the pool even if they are empty.
    for (String name : List.of("hikari.username", "hikari.password")) {
      if (environment.containsProperty(PREFIX + name)) {
        throw conflict(name);
      }
    }
    if (!List.of("", HIKARI).contains(environment.getProperty(PREFIX + "type", ""))) {
      throw conflict("type");
    }
  }

  private static StartupException conflict(String name) {
    return new StartupException(
        PREFIX + name + " conflicts with " + ClientSettings.CREDENTIAL, "remove one of them");
  }
}

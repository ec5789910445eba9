package org.baokit.spring;

import java.util.function.Consumer;
import javax.sql.DataSource;
import liquibase.integration.spring.SpringLiquibase;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.jdbc.init.DataSourceScriptDatabaseInitializer;
import org.springframework.boot.sql.init.DatabaseInitializationMode;
import org.springframework.boot.sql.init.DatabaseInitializationSettings;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Conditional;
import org.springframework.context.annotation.Import;
import org.springframework.core.env.Environment;

/** Connects each tool that creates tables to the {@link OwnerRole}. */
@Conditional(PropertyConditions.CredentialOrOwnerRole.class)
@Import({
  MigrationConfiguration.Boot3Flyway.class,
  MigrationConfiguration.Boot4Flyway.class,
  MigrationConfiguration.Liquibase.class,
  MigrationConfiguration.Scripts.class
})
final class MigrationConfiguration {
  private static final String HIKARI = BaokitDataSourceAutoConfiguration.HIKARI;

  @Bean
  OwnerRole baokitOwnerRole(ConfigurableBeanFactory beans, Environment environment) {
    return new OwnerRole(beans, environment);
  }

  @ConditionalOnClass(
      name = {
        HIKARI,
        "org.flywaydb.core.Flyway",
        "org.springframework.boot.autoconfigure.flyway.FlywayConfigurationCustomizer"
      })
  static final class Boot3Flyway {
    @Bean
    org.springframework.boot.autoconfigure.flyway.FlywayConfigurationCustomizer
        baokitFlywayCustomizer(OwnerRole owner) {
      return flyway -> flyway.dataSource(owner.applyToFlyway(flyway.getDataSource()));
    }
  }

  @ConditionalOnClass(
      name = {
        HIKARI,
        "org.flywaydb.core.Flyway",
        "org.springframework.boot.flyway.autoconfigure.FlywayConfigurationCustomizer"
      })
  static final class Boot4Flyway {
    @Bean
    org.springframework.boot.flyway.autoconfigure.FlywayConfigurationCustomizer
        baokitFlywayCustomizer(OwnerRole owner) {
      return flyway -> flyway.dataSource(owner.applyToFlyway(flyway.getDataSource()));
    }
  }

  @ConditionalOnClass(name = {HIKARI, "liquibase.integration.spring.SpringLiquibase"})
  static final class Liquibase {
    @Bean
    static BeanPostProcessor baokitLiquibaseProcessor(ObjectProvider<OwnerRole> owner) {
      return new BeforeInitialization<>(
          SpringLiquibase.class,
          liquibase ->
              liquibase.setDataSource(
                  owner.getObject().apply("Liquibase", liquibase.getDataSource())));
    }
  }

  /** Covers {@code schema.sql}, and the schemas of Spring Batch, Spring Session and Quartz. */
  @ConditionalOnClass(
      name = {HIKARI, "org.springframework.boot.jdbc.init.DataSourceScriptDatabaseInitializer"})
  static final class Scripts {
    @Bean
    static BeanPostProcessor baokitScriptProcessor(ObjectProvider<OwnerRole> owner) {
      return new BeforeInitialization<>(
          DataSourceScriptDatabaseInitializer.class,
          initializer -> {
            // Boot has neither a customizer nor a setter for these.
            DirectFieldAccessor fields = new DirectFieldAccessor(initializer);
            if (fields.getPropertyValue("settings") instanceof DatabaseInitializationSettings it
                && it.getMode() == DatabaseInitializationMode.ALWAYS
                && fields.getPropertyValue("dataSource") instanceof DataSource chosen) {
              fields.setPropertyValue(
                  "dataSource", owner.getObject().apply("SQL initialization", chosen));
            }
          });
    }
  }

  private record BeforeInitialization<T>(Class<T> type, Consumer<T> action)
      implements BeanPostProcessor {
    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
      if (type.isInstance(bean)) {
        action.accept(type.cast(bean));
      }
      return bean;
    }
  }
}

package org.baokit.spring;

import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;
import java.util.stream.Stream;
import javax.sql.DataSource;
import liquibase.integration.commandline.LiquibaseCommandLineConfiguration;
import liquibase.integration.spring.SpringLiquibase;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.flyway.autoconfigure.FlywayConfigurationCustomizer;
import org.springframework.boot.jdbc.init.DataSourceScriptDatabaseInitializer;
import org.springframework.boot.sql.init.DatabaseInitializationMode;
import org.springframework.boot.sql.init.DatabaseInitializationSettings;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Conditional;
import org.springframework.context.annotation.Import;
import org.springframework.core.env.Environment;
import org.springframework.core.io.Resource;
import org.springframework.orm.jpa.AbstractEntityManagerFactoryBean;

/** Connects each tool that creates tables to the {@link OwnerRole}. */
@Conditional(PropertyConditions.CredentialOrOwnerRole.class)
@Import({
  MigrationConfiguration.Flyway.class,
  MigrationConfiguration.Liquibase.class,
  MigrationConfiguration.Scripts.class,
  MigrationConfiguration.Hibernate.class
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
        "org.springframework.boot.flyway.autoconfigure.FlywayConfigurationCustomizer"
      })
  static final class Flyway {
    @Bean
    FlywayConfigurationCustomizer baokitFlywayCustomizer(OwnerRole owner) {
      return flyway -> flyway.dataSource(owner.applyToFlyway(flyway.getDataSource()));
    }
  }

  @ConditionalOnClass(name = {HIKARI, "liquibase.integration.spring.SpringLiquibase"})
  static final class Liquibase {
    @Bean
    static BeanPostProcessor baokitLiquibaseProcessor(ObjectProvider<OwnerRole> owner) {
      return new BeforeInitialization<>(
          SpringLiquibase.class,
          liquibase -> {
            if (willRun(liquibase)) {
              liquibase.setDataSource(
                  owner.getObject().apply("Liquibase", liquibase.getDataSource()));
            }
          });
    }

    private static boolean willRun(SpringLiquibase liquibase) {
      // The bean has no getter for this.
      Object shouldRun = new DirectFieldAccessor(liquibase).getPropertyValue("shouldRun");
      return Boolean.TRUE.equals(shouldRun)
          && LiquibaseCommandLineConfiguration.SHOULD_RUN.getCurrentValue();
    }
  }

  /** Covers {@code schema.sql}, and the schemas of Spring Batch, Spring Session and Quartz. */
  @ConditionalOnClass(
      name = {HIKARI, "org.springframework.boot.jdbc.init.DataSourceScriptDatabaseInitializer"})
  static final class Scripts {
    @Bean
    static BeanPostProcessor baokitScriptProcessor(
        ObjectProvider<OwnerRole> owner, ApplicationContext context) {
      return new BeforeInitialization<>(
          DataSourceScriptDatabaseInitializer.class,
          initializer -> {
            // Boot has neither a customizer nor a setter for these.
            DirectFieldAccessor fields = new DirectFieldAccessor(initializer);
            if (fields.getPropertyValue("settings") instanceof DatabaseInitializationSettings it
                && it.getMode() == DatabaseInitializationMode.ALWAYS
                && fields.getPropertyValue("dataSource") instanceof DataSource chosen) {
              String tool = "SQL initialization";
              fields.setPropertyValue(
                  "dataSource",
                  hasScript(it.getSchemaLocations(), context)
                      ? owner.getObject().apply(tool, chosen)
                      : owner.getObject().applyToData(tool, chosen));
            }
          });
    }

    /** Boot always lists {@code schema.sql}, as an optional location. */
    private static boolean hasScript(List<String> locations, ApplicationContext context) {
      return locations != null && locations.stream().anyMatch(it -> exists(it, context));
    }

    private static boolean exists(String location, ApplicationContext context) {
      try {
        Resource[] scripts = context.getResources(location.replaceFirst("^optional:", ""));
        return Stream.of(scripts).anyMatch(Resource::exists);
      } catch (IOException error) {
        // Boot reports it when it looks for the scripts.
        return false;
      }
    }
  }

  @ConditionalOnClass(
      name = {
        HIKARI,
        "org.hibernate.SessionFactory",
        "org.springframework.orm.jpa.AbstractEntityManagerFactoryBean"
      })
  static final class Hibernate {
    private static final String JPA = "jakarta.persistence.schema-generation.";
    private static final Set<String> CREATING_ACTIONS =
        Set.of("create", "create-drop", "create-only", "drop-and-create", "update");

    @Bean
    static BeanPostProcessor baokitHibernateProcessor(ObjectProvider<OwnerRole> owner) {
      return new BeforeInitialization<>(
          AbstractEntityManagerFactoryBean.class,
          factory -> {
            if (createsTables(factory)) {
              owner.getObject().checkHibernate(factory.getDataSource());
            }
          });
    }

    private static boolean createsTables(AbstractEntityManagerFactoryBean factory) {
      Map<String, Object> settings = new HashMap<>();
      // The adapter turns generate-ddl into a default.
      if (factory.getJpaVendorAdapter() != null) {
        settings.putAll(factory.getJpaVendorAdapter().getJpaPropertyMap());
      }
      settings.putAll(factory.getJpaPropertyMap());
      // Hibernate ignores its own setting if there is one of JPA's.
      boolean usesJpa =
          settings.containsKey(JPA + "database.action")
              || settings.containsKey(JPA + "scripts.action");
      Object action = settings.get(usesJpa ? JPA + "database.action" : "hibernate.hbm2ddl.auto");
      // The value can also be a constant of Hibernate's enum, such as CREATE_DROP.
      String name = String.valueOf(action).strip().toLowerCase(Locale.ROOT).replace('_', '-');
      return CREATING_ACTIONS.contains(name);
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

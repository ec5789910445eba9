package org.baokit.spring;

import java.util.Map;
import java.util.function.Function;
import org.springframework.boot.context.config.ConfigDataLoaderContext;
import org.springframework.boot.context.event.ApplicationEnvironmentPreparedEvent;
import org.springframework.context.ApplicationContext;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;
import org.springframework.util.ClassUtils;

/**
 * Supports Spring Cloud's refresh, such as {@code /actuator/refresh}.
 *
 * <p>A refresh loads the configuration into a new environment, and calls no listeners. Only the
 * bootstrap context tells the loader which application it belongs to.
 */
final class CloudRefresh {
  private static final String REFRESHER =
      "org.springframework.cloud.context.refresh.ContextRefresher";
  private static final String NEVER_REFRESHABLE = "spring.cloud.refresh.never-refreshable";
  private static final ClassLoader LOADER = CloudRefresh.class.getClassLoader();
  private static final boolean IS_AVAILABLE = ClassUtils.isPresent(REFRESHER, LOADER);

  private CloudRefresh() {}

  /** Prepares an application for refreshes. {@code importer} is null if it has no imports. */
  static void prepare(ApplicationEnvironmentPreparedEvent event, SecretImporter importer) {
    if (IS_AVAILABLE) {
      Reader reader = importer == null ? CloudRefresh::rejectFirstImport : importer::readAgain;
      event.getBootstrapContext().register(Reader.class, _ -> reader);
      excludePools(event.getEnvironment());
    }
  }

  /** Returns the function that reads an import if this load is a refresh, or else null. */
  static Function<SecretLocation, ImportedSecret> reader(ConfigDataLoaderContext context) {
    return context.getBootstrapContext().getOrElse(Reader.class, null);
  }

  static boolean isEnabled(ApplicationContext context) {
    return IS_AVAILABLE
        && context.getBeanNamesForType(ClassUtils.resolveClassName(REFRESHER, LOADER)).length > 0;
  }

  /** A refresh closes each bean that it rebinds. It spares HikariCP's pool, but no subclass. */
  private static void excludePools(ConfigurableEnvironment environment) {
    String others =
        environment.getProperty(NEVER_REFRESHABLE, BaokitDataSourceAutoConfiguration.HIKARI);
    Map<String, Object> property = Map.of(NEVER_REFRESHABLE, others + ",org.baokit.KeptDataSource");
    environment.getPropertySources().addFirst(new MapPropertySource("baokitRefresh", property));
  }

  private static ImportedSecret rejectFirstImport(SecretLocation location) {
    throw new StartupException(
        "could not import " + location + ", because the application started without imports",
        "restart it");
  }

  private interface Reader extends Function<SecretLocation, ImportedSecret> {}
}

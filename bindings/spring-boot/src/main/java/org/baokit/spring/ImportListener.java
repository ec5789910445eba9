package org.baokit.spring;

import java.util.List;
import java.util.Map;
import org.baokit.BlockingClient;
import org.springframework.beans.factory.support.DefaultSingletonBeanRegistry;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.context.event.ApplicationContextInitializedEvent;
import org.springframework.boot.context.event.ApplicationEnvironmentPreparedEvent;
import org.springframework.boot.context.event.ApplicationFailedEvent;
import org.springframework.boot.context.event.ApplicationStartedEvent;
import org.springframework.boot.context.event.SpringApplicationEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.Ordered;
import org.springframework.core.env.ConfigurableEnvironment;

/** Reads the imports once all configuration files are loaded. Its client later becomes the bean. */
final class ImportListener implements ApplicationListener<SpringApplicationEvent>, Ordered {
  private final EarlyWarnings warnings = new EarlyWarnings();
  private SpringApplication application;
  private SecretImporter importer;

  /** Runs after the listener that loads the files, and before the one that configures logging. */
  @Override
  public int getOrder() {
    return Ordered.HIGHEST_PRECEDENCE + 11;
  }

  @Override
  public void onApplicationEvent(SpringApplicationEvent event) {
    if (event instanceof ApplicationEnvironmentPreparedEvent prepared) {
      application = event.getSpringApplication();
      warnings.collect(() -> prepare(prepared));
      return;
    }
    // A child application's events also reach its parent's listeners.
    if (event.getSpringApplication() != application) {
      return;
    }
    // A child without imports still sees its parent's.
    if (event instanceof ApplicationContextInitializedEvent initialized) {
      ImportedExpressionFilter.register(initialized.getApplicationContext());
    }
    if (importer == null) {
      return;
    }
    if (event instanceof ApplicationContextInitializedEvent initialized) {
      warnings.flush();
      BindFailureHandler.register(initialized.getApplicationContext());
    } else if (event instanceof ApplicationStartedEvent started) {
      release(started.getApplicationContext());
    } else if (event instanceof ApplicationFailedEvent failed
        && !isBean(failed.getApplicationContext())) {
      importer.client.close();
    }
  }

  private void prepare(ApplicationEnvironmentPreparedEvent event) {
    ConfigurableEnvironment environment = event.getEnvironment();
    if (environment.getProperty(ClientSettings.ENABLED, Boolean.class, true)) {
      importAll(environment);
      CloudRefresh.prepare(event, importer);
    }
  }

  private void importAll(ConfigurableEnvironment environment) {
    List<PendingImport> imports = PendingImport.all(environment);
    if (imports.isEmpty()) {
      return;
    }
    Map<String, Object> settings = ClientSettings.read(environment);
    importer = new SecretImporter(environment);
    for (PendingImport pending : imports) {
      environment.getPropertySources().replace(pending.getName(), importer.read(pending.location));
    }
    if (!settings.equals(ClientSettings.read(environment))) {
      throw new StartupException(
          "an imported secret changes a setting of the client that read it",
          "move the baokit.* settings to a file or to environment variables");
    }
  }

  /** Closes the client if its bean is replaced or excluded, once no refresh can need it. */
  private void release(ConfigurableApplicationContext context) {
    BlockingClient client = importer.client;
    if (isBean(context)) {
      return;
    }
    if (context.isActive()
        && CloudRefresh.isEnabled(context)
        && context.getBeanFactory() instanceof DefaultSingletonBeanRegistry registry) {
      registry.registerDisposableBean("baokitImportClient", client::close);
    } else {
      client.close();
    }
  }

  /** Returns whether the context will close the client. */
  private boolean isBean(ConfigurableApplicationContext context) {
    return context != null
        && context.isActive()
        && context.getBeanFactory().getSingleton(BaokitAutoConfiguration.CLIENT) == importer.client;
  }
}

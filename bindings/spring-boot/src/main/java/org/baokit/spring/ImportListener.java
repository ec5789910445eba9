package org.baokit.spring;

import java.util.List;
import java.util.Map;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.Secret;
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
  private BlockingClient client;

  /** Runs after the listener that loads the files, and before the one that configures logging. */
  @Override
  public int getOrder() {
    return Ordered.HIGHEST_PRECEDENCE + 11;
  }

  @Override
  public void onApplicationEvent(SpringApplicationEvent event) {
    if (event instanceof ApplicationEnvironmentPreparedEvent prepared) {
      application = event.getSpringApplication();
      warnings.collect(() -> importAll(prepared.getEnvironment()));
    } else if (client == null || event.getSpringApplication() != application) {
      // A child application's events also reach its parent's listeners.
      return;
    } else if (event instanceof ApplicationContextInitializedEvent) {
      warnings.flush();
    } else if (event instanceof ApplicationStartedEvent started) {
      closeUnlessBean(started.getApplicationContext());
    } else if (event instanceof ApplicationFailedEvent failed) {
      closeUnlessBean(failed.getApplicationContext());
    }
  }

  private void importAll(ConfigurableEnvironment environment) {
    List<PendingImport> imports = PendingImport.all(environment);
    if (imports.isEmpty()
        || !environment.getProperty(ClientSettings.ENABLED, Boolean.class, true)) {
      return;
    }
    Map<String, Object> settings = ClientSettings.read(environment);
    client = ClientSettings.createClient(environment);
    String provider = ClientSettings.provider(environment);
    for (PendingImport pending : imports) {
      Object data = read(pending.location, provider);
      environment
          .getPropertySources()
          .replace(pending.getName(), new ImportedSecret(pending.location, data, client));
    }
    if (!settings.equals(ClientSettings.read(environment))) {
      throw new StartupException(
          "an imported secret changes a setting of the client that read it",
          "move the baokit.* settings to a file or to environment variables");
    }
  }

  private Object read(SecretLocation location, String provider) {
    String reference = (location.mayBeMissing ? "optional:" : "") + location.uri(provider);
    try (Secret secret = client.readReference(reference)) {
      return secret == null ? Map.of() : secret.expose();
    } catch (BaokitException error) {
      throw new StartupException("import " + location, error, advice(error, provider));
    } catch (InterruptedException error) {
      throw StartupException.interrupted("import " + location);
    }
  }

  /** Returns the error's advice, in the syntax of an import. */
  private static String advice(BaokitException error, String provider) {
    return error.getCode().equals("UNSUPPORTED_ENGINE")
        ? "import KVv1 as baokit:%s://MOUNT/PATH, and KVv2 as baokit:MOUNT/PATH"
            .formatted(provider.replace("+kv2", "+kv1"))
        : error.getAdvice();
  }

  /**
   * Closes the client if no context will: after a failed start, or if the bean is replaced or
   * excluded.
   */
  private void closeUnlessBean(ConfigurableApplicationContext context) {
    if (context == null
        || !context.isActive()
        || context.getBeanFactory().getSingleton(BaokitAutoConfiguration.CLIENT) != client) {
      client.close();
    }
  }
}

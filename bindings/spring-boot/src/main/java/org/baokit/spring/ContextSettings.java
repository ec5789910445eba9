package org.baokit.spring;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.ConfigurableEnvironment;

/** A context's settings at its start. A refresh or a child may change its environment later. */
final class ContextSettings {
  static final String BEAN = "baokitContextSettings";

  /** In each of these groups, one setting can take precedence over another. */
  private static final List<Pattern> ALTERNATIVES =
      List.of(
          Pattern.compile("urls?"),
          Pattern.compile(
              "auth_(method|role)|role_id|id_token|identity|username"
                  + "|(token|password|(wrapped_)?secret_id)(_file)?"));

  final String credential;
  final List<SecretImporter> importers;
  private final Map<String, Object> client;

  ContextSettings(ConfigurableEnvironment environment) {
    credential = environment.getProperty(ClientSettings.CREDENTIAL, "");
    importers = ImportedSecret.importers(environment);
    client = ClientSettings.bind(environment);
  }

  /** Returns the settings that a parent started with. */
  static ContextSettings recorded(ConfigurableListableBeanFactory beans) {
    return beans.containsLocalBean(BEAN)
        ? beans.getBean(BEAN, ContextSettings.class)
        : current(beans);
  }

  static ContextSettings current(ConfigurableListableBeanFactory beans) {
    return new ContextSettings(
        beans.getBean(
            ConfigurableApplicationContext.ENVIRONMENT_BEAN_NAME, ConfigurableEnvironment.class));
  }

  /** Returns a property of the client that {@code parent} lacks, or has another value for. */
  Optional<String> differenceFrom(ContextSettings parent) {
    return findProperty(name -> !isInherited(name, parent));
  }

  /** Fails if an inherited setting could override an added one, as an AppRole does a token. */
  void rejectMixWith(ContextSettings parent) {
    for (Pattern pattern : ALTERNATIVES) {
      Predicate<String> group = pattern.asMatchPredicate();
      Optional<String> added = findProperty(group.and(name -> !parent.client.containsKey(name)));
      Optional<String> inherited = findProperty(group.and(name -> isInherited(name, parent)));
      if (added.isPresent() && inherited.isPresent()) {
        throw new StartupException(
            "the child context sets %s, but also has its parent's %s"
                .formatted(added.get(), inherited.get()),
            "override the parent's properties, or give the child a @Primary BlockingClient");
      }
    }
  }

  private boolean isInherited(String name, ContextSettings parent) {
    return client.get(name).equals(parent.client.get(name));
  }

  private Optional<String> findProperty(Predicate<String> isWanted) {
    return client.keySet().stream()
        .filter(isWanted)
        .sorted()
        .findFirst()
        .map(ClientSettings::property);
  }
}

package org.baokit.spring;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Stream;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.Client;
import org.baokit.ClientBuilder;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySource;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.context.properties.source.IterableConfigurationPropertySource;
import org.springframework.boot.context.properties.source.UnboundElementsSourceFilter;
import org.springframework.core.env.ConfigurableEnvironment;

/** Creates the client from the {@code baokit.*} properties, which override baokit's variables. */
final class ClientSettings {
  static final String ENABLED = "baokit.enabled";
  static final String CREDENTIAL = "baokit.datasource.credential";
  static final String OWNER_ROLE = "baokit.datasource.owner-role";
  static final String TELEMETRY = "baokit.telemetry.enabled";
  static final String INCLUDE_PATHS = "baokit.telemetry.include-paths";

  private static final ConfigurationPropertyName ROOT = ConfigurationPropertyName.of("baokit");
  private static final String MOUNTS = "allowed_mounts";
  private static final Set<String> LISTS = Set.of("urls", MOUNTS);

  private ClientSettings() {}

  static BlockingClient createClient(ConfigurableEnvironment environment) {
    Map<String, String> variables = new HashMap<>();
    environment
        .getSystemEnvironment()
        .forEach((name, value) -> variables.put(name, value.toString()));
    Map<String, Object> settings = read(environment);
    if (variables.getOrDefault("TENANT_ALLOWED_MOUNTS", "").isBlank()) {
      settings.computeIfAbsent(MOUNTS, name -> DefaultMounts.of(environment).list());
    }
    try {
      return Client.builder().fromEnv(variables).setAll(settings).buildBlocking();
    } catch (BaokitException error) {
      throw new StartupException(
          "create the client from the baokit.* properties and the environment", error);
    }
  }

  /** Returns the settings that have a property, by their names in the builder. */
  static Map<String, Object> read(ConfigurableEnvironment environment) {
    rejectUnknown(environment);
    return bind(environment);
  }

  /** Like {@link #read}, but ignores unknown properties. */
  static Map<String, Object> bind(ConfigurableEnvironment environment) {
    Binder binder = Binder.get(environment);
    Map<String, Object> settings = new HashMap<>();
    for (String name : settingNames()) {
      Bindable<?> type =
          LISTS.contains(name) ? Bindable.listOf(String.class) : Bindable.of(String.class);
      binder.bind(property(name), type).ifBound(value -> settings.put(name, value));
    }
    return settings;
  }

  /** Returns the scheme of the imports that have none. */
  static String provider(ConfigurableEnvironment environment) {
    return environment.getProperty(property("provider"), "openbao+kv2");
  }

  private static List<String> settingNames() {
    // A Secrets API client needs a token function, which a property can't supply.
    return ClientBuilder.settingNames().stream()
        .filter(name -> !name.equals("secrets_api"))
        .toList();
  }

  static String property(String setting) {
    return "baokit." + setting.replace('_', '-');
  }

  private static void rejectUnknown(ConfigurableEnvironment environment) {
    List<ConfigurationPropertyName> known =
        Stream.concat(
                settingNames().stream().map(ClientSettings::property),
                Stream.of(ENABLED, CREDENTIAL, OWNER_ROLE, TELEMETRY, INCLUDE_PATHS))
            .map(ConfigurationPropertyName::of)
            .toList();
    for (ConfigurationPropertySource source : ConfigurationPropertySources.get(environment)) {
      // The filter skips variables and system properties, which other software may own.
      if (source instanceof IterableConfigurationPropertySource names
          && new UnboundElementsSourceFilter().apply(source)) {
        for (ConfigurationPropertyName name : names.filter(ROOT::isAncestorOf)) {
          if (!known.contains(name) && !isListItem(name)) {
            throw new StartupException(
                "the property " + name + " is unknown", "correct its name, or remove it");
          }
        }
      }
    }
  }

  private static boolean isListItem(ConfigurationPropertyName name) {
    return LISTS.stream()
        .anyMatch(list -> ConfigurationPropertyName.of(property(list)).isParentOf(name));
  }
}

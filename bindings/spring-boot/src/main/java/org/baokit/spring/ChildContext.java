package org.baokit.spring;

import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import javax.sql.DataSource;
import org.baokit.BlockingClient;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.AbstractBeanDefinition;
import org.springframework.context.annotation.ConditionContext;
import org.springframework.context.annotation.ConfigurationCondition;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.type.AnnotatedTypeMetadata;

/** Keeps a child context that has its own settings from using its parent's login. */
final class ChildContext {
  private ChildContext() {}

  /** Matches unless the context inherits a client that has its settings. */
  static final class NeedsClient implements ConfigurationCondition {
    @Override
    public ConfigurationPhase getConfigurationPhase() {
      return ConfigurationPhase.REGISTER_BEAN;
    }

    @Override
    public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
      var beans = context.getBeanFactory();
      var owner = ancestorWith(BlockingClient.class, beans).orElse(null);
      if (owner == null) {
        return true;
      }
      var difference =
          ContextSettings.current(beans).differenceFrom(ContextSettings.recorded(owner));
      if (difference.isEmpty() || defines(BlockingClient.class, beans)) {
        return false;
      }
      // The child's bean hides only an inherited one of the same name.
      if (!owner.containsLocalBean(BaokitAutoConfiguration.CLIENT)) {
        throw new StartupException(
            "the child context has its own "
                + difference.get()
                + ", but would use its parent's BlockingClient",
            "remove the property, or give the child a @Primary BlockingClient");
      }
      return true;
    }
  }

  /** Returns the client that replaces an inherited one, or nothing if no ancestor has a client. */
  static Optional<BlockingClient> client(
      ConfigurableListableBeanFactory beans, ConfigurableEnvironment environment) {
    var owner = ancestorWith(BlockingClient.class, beans).orElse(null);
    if (owner == null) {
      return Optional.empty();
    }
    ContextSettings own = new ContextSettings(environment);
    // Spring has merged the parent's imports into the child's environment.
    List<SecretImporter> inherited = ContextSettings.recorded(parent(beans)).importers;
    for (SecretImporter importer : own.importers) {
      if (!inherited.contains(importer)) {
        return Optional.of(importer.client);
      }
    }
    own.rejectMixWith(ContextSettings.recorded(owner));
    return Optional.of(ClientSettings.createClient(environment));
  }

  /**
   * Fails if the context inherits a pool with other settings. A second pool wouldn't suffice,
   * because Boot would still use the parent's {@code JdbcTemplate} and transaction manager.
   */
  static void checkPool(ConfigurableListableBeanFactory beans) {
    var owner = ancestorWith(DataSource.class, beans).orElse(null);
    if (owner == null || defines(DataSource.class, beans)) {
      return;
    }
    ContextSettings own = ContextSettings.current(beans);
    ContextSettings parent = ContextSettings.recorded(owner);
    Optional<String> difference =
        own.credential.equals(parent.credential)
            ? own.differenceFrom(parent)
            : Optional.of(ClientSettings.CREDENTIAL);
    if (difference.isPresent()) {
      throw new StartupException(
          "the child context has its own "
              + difference.get()
              + ", but would use its parent's DataSource",
          "configure pools only in the children, or clear "
              + ClientSettings.CREDENTIAL
              + " in the child to share the parent's");
    }
  }

  private static Optional<ConfigurableListableBeanFactory> ancestorWith(
      Class<?> type, ConfigurableListableBeanFactory beans) {
    var ancestor = parent(beans);
    while (ancestor != null && !defines(type, ancestor)) {
      ancestor = parent(ancestor);
    }
    return Optional.ofNullable(ancestor);
  }

  private static ConfigurableListableBeanFactory parent(ConfigurableListableBeanFactory beans) {
    return beans.getParentBeanFactory() instanceof ConfigurableListableBeanFactory it ? it : null;
  }

  /** Like Boot's conditions, it ignores a bean that isn't a default candidate. */
  private static boolean defines(Class<?> type, ConfigurableListableBeanFactory beans) {
    return Arrays.stream(beans.getBeanNamesForType(type, true, false))
        .anyMatch(name -> isDefault(name, beans));
  }

  private static boolean isDefault(String name, ConfigurableListableBeanFactory beans) {
    if (beans.containsBeanDefinition(name)
        && beans.getBeanDefinition(name) instanceof AbstractBeanDefinition it) {
      return it.isAutowireCandidate() && it.isDefaultCandidate();
    }
    return true;
  }
}

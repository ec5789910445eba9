package org.baokit.spring;

import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.springframework.boot.context.config.ConfigData;
import org.springframework.boot.context.config.ConfigDataLoader;
import org.springframework.boot.context.config.ConfigDataLoaderContext;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;

/**
 * An empty property source that holds an import's position until {@link ImportListener} reads it.
 *
 * <p>At the start, the loader can't read the secret itself: Boot calls it before it has loaded the
 * profiles' files, which may hold the client's settings and further mounts.
 */
final class PendingImport extends MapPropertySource {
  final SecretLocation location;

  private PendingImport(SecretLocation location) {
    super("pending " + location, Map.of());
    this.location = location;
  }

  static List<PendingImport> all(ConfigurableEnvironment environment) {
    return environment.getPropertySources().stream()
        .filter(PendingImport.class::isInstance)
        .map(PendingImport.class::cast)
        .toList();
  }

  static final class Loader implements ConfigDataLoader<SecretLocation> {
    @Override
    public ConfigData load(ConfigDataLoaderContext context, SecretLocation location) {
      Function<SecretLocation, ImportedSecret> refresh = CloudRefresh.reader(context);
      return new ConfigData(
          List.of(refresh == null ? new PendingImport(location) : refresh.apply(location)),
          // A secret can't add these at the start either.
          ConfigData.Option.IGNORE_IMPORTS,
          ConfigData.Option.IGNORE_PROFILES);
    }
  }
}

package org.baokit.spring;

import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.Secret;
import org.springframework.core.env.ConfigurableEnvironment;

/** Reads an application's imports, at its start and for each refresh. */
final class SecretImporter {
  final BlockingClient client;

  /** Every value imported so far. A bean may still hold one that a refresh has replaced. */
  final Set<String> values = ConcurrentHashMap.newKeySet();

  private final String provider;
  private final DefaultMounts mounts;
  private final boolean hasCache;

  SecretImporter(ConfigurableEnvironment environment) {
    provider = ClientSettings.provider(environment);
    mounts = DefaultMounts.of(environment);
    hasCache = ClientSettings.read(environment).containsKey("cache_ttl");
    client = ClientSettings.createClient(environment);
  }

  ImportedSecret read(SecretLocation location) {
    return read(location, false);
  }

  /** Like {@link #read}, but never returns a cached secret. */
  ImportedSecret readAgain(SecretLocation location) {
    return read(location, hasCache);
  }

  private ImportedSecret read(SecretLocation location, boolean bypassesCache) {
    String uri = location.uri(provider);
    try {
      if (bypassesCache) {
        updateCache(uri);
      }
      try (Secret secret = client.readReference((location.mayBeMissing ? "optional:" : "") + uri)) {
        return new ImportedSecret(location, secret == null ? Map.of() : secret.expose(), this);
      }
    } catch (BaokitException error) {
      throw new StartupException("import " + location, error, advice(uri, error));
    } catch (InterruptedException error) {
      throw StartupException.interrupted("import " + location);
    }
  }

  /** A strong read replaces or evicts the cached secret. Only KVv2 is cached. */
  private void updateCache(String uri) throws BaokitException, InterruptedException {
    try {
      if (uri.matches("(?is)[^:]*\\+kv2:.*")) {
        client.read(uri, 0, true).close();
      }
    } catch (BaokitException error) {
      // The next read decides whether the secret may be missing.
      if (!error.getCode().matches("SECRET_(NOT_FOUND|DELETED|DESTROYED)")) {
        throw error;
      }
    }
  }

  /** Returns the error's advice, in the syntax of an import. */
  private String advice(String uri, BaokitException error) {
    return error.getCode().equals("UNSUPPORTED_ENGINE")
        ? "import KVv1 as baokit:%s://MOUNT/PATH, and KVv2 as baokit:MOUNT/PATH"
            .formatted(provider.replace("+kv2", "+kv1"))
        : mounts.advice(uri, error);
  }
}

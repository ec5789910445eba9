package org.baokit.spring;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import org.baokit.BaokitException;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.env.ConfigurableEnvironment;

/** The default of {@code baokit.allowed-mounts}: the mounts of the imports and the credential. */
final class DefaultMounts {
  private static final String PROPERTY = "baokit.allowed-mounts";

  /** The errors of a request that took a nested mount's first segment for the mount. */
  private static final Set<String> WRONG_MOUNT = Set.of("MOUNT_NOT_FOUND", "PERMISSION_DENIED");

  private final List<Uri> uris;

  private DefaultMounts(List<String> texts) {
    // The client reports a malformed URI when it is used.
    uris = texts.stream().map(Uri::parse).filter(uri -> !uri.segments.isEmpty()).toList();
  }

  /** Returns an instance without mounts if the application lists its own. */
  static DefaultMounts of(ConfigurableEnvironment environment) {
    Object variable = environment.getSystemEnvironment().getOrDefault("TENANT_ALLOWED_MOUNTS", "");
    if (!variable.toString().isBlank()
        || Binder.get(environment).bind(PROPERTY, Bindable.listOf(String.class)).isBound()) {
      return new DefaultMounts(List.of());
    }
    List<String> texts = new ArrayList<>();
    environment.getPropertySources().stream()
        .map(source -> source instanceof PendingImport it ? it.location : source.getSource())
        .filter(SecretLocation.class::isInstance)
        .forEach(it -> texts.add(((SecretLocation) it).uri(ClientSettings.provider(environment))));
    texts.add(environment.getProperty(ClientSettings.CREDENTIAL, ""));
    return new DefaultMounts(texts);
  }

  List<String> list() {
    return uris.stream().map(uri -> uri.mount(1)).distinct().toList();
  }

  /** Returns the error's advice, and how to list the URI's mount if that may be a nested one. */
  String advice(String text, BaokitException error) {
    Uri failed = Uri.parse(text);
    String assumed = failed.mount(1);
    boolean mayBeNested =
        WRONG_MOUNT.contains(error.getCode())
            && list().contains(assumed)
            && uris.stream().filter(uri -> uri.mount(1).equals(assumed)).allMatch(Uri::mayBeNested);
    if (!mayBeNested) {
      return error.getAdvice();
    }
    List<String> corrected =
        uris.stream()
            .map(uri -> uri.mount(uri.mount(1).equals(assumed) ? 2 : 1))
            .distinct()
            .toList();
    return "if the mount is %s instead of %s, set %s=%s; otherwise %s"
        .formatted(
            failed.path(2),
            failed.path(1),
            PROPERTY,
            String.join(",", corrected),
            error.getAdvice());
  }

  private record Uri(String scheme, List<String> segments) {
    static Uri parse(String text) {
      List<String> parts = Arrays.asList(text.split("://|/"));
      return parts.size() < 2 || parts.get(1).isEmpty()
          ? new Uri("", List.of())
          : new Uri(parts.get(0).toLowerCase(Locale.ROOT), parts.subList(1, parts.size()));
    }

    /** Only a KV URI doesn't show where its mount ends. */
    boolean isKv() {
      return scheme.matches(".*\\+kv[12]");
    }

    boolean mayBeNested() {
      return isKv() && segments.size() > 2 && !segments.get(1).equals("data");
    }

    String path(int length) {
      return String.join("/", segments.subList(0, Math.min(length, segments.size())));
    }

    /** Returns an entry of the allowed mounts. A KV mount is assumed to have this many segments. */
    String mount(int length) {
      if (!isKv()) {
        String parent = path(Math.max(1, segments.size() - 1));
        return scheme + ":" + parent.replaceFirst("/static-creds$", "");
      }
      return scheme.endsWith("+kv2") ? path(length) : scheme + ":" + path(length);
    }
  }
}

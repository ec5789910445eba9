package org.baokit.spring;

import java.util.Objects;
import org.springframework.boot.context.config.ConfigDataResource;

/** One secret to import. */
final class SecretLocation extends ConfigDataResource {
  static final String SCHEME = "baokit:";

  /** Either {@code mount/path} or a full URI. */
  final String path;

  /** Prepended to each key. It is empty, or ends with a dot. */
  final String prefix;

  final boolean mayBeMissing;

  SecretLocation(String path, String prefix, boolean mayBeMissing) {
    super(mayBeMissing);
    this.path = path;
    this.prefix = prefix;
    this.mayBeMissing = mayBeMissing;
  }

  String uri(String provider) {
    return path.contains("://") ? path : provider + "://" + path;
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof SecretLocation it
        && path.equals(it.path)
        && prefix.equals(it.prefix)
        && mayBeMissing == it.mayBeMissing;
  }

  @Override
  public int hashCode() {
    return Objects.hash(path, prefix, mayBeMissing);
  }

  @Override
  public String toString() {
    return (mayBeMissing ? "optional:" : "")
        + SCHEME
        + path
        + (prefix.isEmpty() ? "" : "?prefix=" + prefix);
  }
}

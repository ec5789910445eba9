package org.baokit.spring;

import java.util.List;
import org.springframework.boot.context.config.ConfigDataLocation;
import org.springframework.boot.context.config.ConfigDataLocationResolver;
import org.springframework.boot.context.config.ConfigDataLocationResolverContext;
import org.springframework.boot.context.config.Profiles;

/** Parses {@code baokit:mount/path?prefix=NAME&profiles=false} in {@code spring.config.import}. */
final class SecretLocationResolver implements ConfigDataLocationResolver<SecretLocation> {
  @Override
  public boolean isResolvable(
      ConfigDataLocationResolverContext context, ConfigDataLocation location) {
    return location.hasPrefix(SecretLocation.SCHEME);
  }

  @Override
  public List<SecretLocation> resolve(
      ConfigDataLocationResolverContext context, ConfigDataLocation location) {
    Parsed parsed = parse(location);
    return List.of(new SecretLocation(parsed.path, parsed.prefix, location.isOptional()));
  }

  @Override
  public List<SecretLocation> resolveProfileSpecific(
      ConfigDataLocationResolverContext context, ConfigDataLocation location, Profiles profiles) {
    Parsed parsed = parse(location);
    // Without the default profile, so that a policy for the one secret is enough.
    List<String> names = parsed.hasProfiles ? profiles.getActive() : List.of();
    return names.stream()
        .map(name -> new SecretLocation(parsed.path + "/" + name, parsed.prefix, true))
        .toList();
  }

  private static Parsed parse(ConfigDataLocation location) {
    String[] parts = location.getNonPrefixedValue(SecretLocation.SCHEME).split("\\?", 2);
    if (parts[0].isEmpty() || location.getValue().contains("#")) {
      throw invalid(location, "it must name a whole secret");
    }
    String prefix = "";
    boolean hasProfiles = true;
    for (String option : parts.length == 2 ? parts[1].split("&") : new String[0]) {
      if (option.matches("prefix=.+") && prefix.isEmpty()) {
        prefix = option.substring("prefix=".length()) + (option.endsWith(".") ? "" : ".");
      } else if (option.equals("profiles=false")) {
        hasProfiles = false;
      } else {
        throw invalid(location, "an option is unknown, empty or repeated");
      }
    }
    return new Parsed(parts[0], prefix, hasProfiles);
  }

  private static StartupException invalid(ConfigDataLocation location, String reason) {
    return new StartupException(
        "the import " + location + " is invalid, because " + reason,
        "write baokit:MOUNT/PATH, optionally with ?prefix=NAME, ?profiles=false, or both joined by"
            + " &");
  }

  private record Parsed(String path, String prefix, boolean hasProfiles) {}
}

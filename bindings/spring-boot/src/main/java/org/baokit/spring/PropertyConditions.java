package org.baokit.spring;

import org.springframework.context.annotation.Condition;
import org.springframework.context.annotation.ConditionContext;
import org.springframework.core.type.AnnotatedTypeMetadata;

/** Conditions that treat an empty property as unset, so that a profile can clear it. */
final class PropertyConditions {
  private PropertyConditions() {}

  static final class Credential implements Condition {
    @Override
    public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
      return isSet(context, ClientSettings.CREDENTIAL);
    }
  }

  static final class CredentialOrOwnerRole implements Condition {
    @Override
    public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
      return isSet(context, ClientSettings.CREDENTIAL) || isSet(context, ClientSettings.OWNER_ROLE);
    }
  }

  private static boolean isSet(ConditionContext context, String name) {
    String value = context.getEnvironment().getProperty(name, "");
    // As in Boot's own property conditions, false means unset.
    return !value.isBlank() && !value.equalsIgnoreCase("false");
  }
}

package org.baokit.spring;

import org.springframework.beans.factory.BeanFactory;
import org.springframework.boot.autoconfigure.condition.AnyNestedCondition;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBean;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** The application's {@code JdbcConnectionDetails}, whose package differs in Boot 3 and 4. */
final class ConnectionDetails {
  static final String BOOT_3 = "org.springframework.boot.autoconfigure.jdbc.JdbcConnectionDetails";
  static final String BOOT_4 = "org.springframework.boot.jdbc.autoconfigure.JdbcConnectionDetails";

  private final Class<?> type;
  private final Object bean;

  ConnectionDetails(BeanFactory beans) {
    ClassLoader loader = getClass().getClassLoader();
    type =
        ClassUtils.resolveClassName(ClassUtils.isPresent(BOOT_4, loader) ? BOOT_4 : BOOT_3, loader);
    bean = beans.getBean(type);
  }

  String url() {
    return get("getJdbcUrl");
  }

  String driver() {
    return get("getDriverClassName");
  }

  String username() {
    return get("getUsername");
  }

  String password() {
    return get("getPassword");
  }

  private String get(String getter) {
    return (String) ReflectionUtils.invokeMethod(ClassUtils.getMethod(type, getter), bean);
  }

  static final class IsBean extends AnyNestedCondition {
    IsBean() {
      super(ConfigurationPhase.REGISTER_BEAN);
    }

    @ConditionalOnBean(type = BOOT_3)
    static final class Boot3 {}

    @ConditionalOnBean(type = BOOT_4)
    static final class Boot4 {}
  }
}

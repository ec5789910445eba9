package org.baokit.spring;

import java.util.Locale;
import java.util.Set;
import javax.sql.DataSource;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.core.env.Environment;

/** Applies {@code baokit.datasource.owner-role}, and reports at startup where it doesn't apply. */
final class OwnerRole implements SmartInitializingSingleton {
  /** The value that keeps the user's own role. */
  static final String NONE = "none";

  private static final String TEMPORARY =
      " creates tables as a temporary user, which PostgreSQL then can't drop, and whose successors"
          + " can't use them";
  private static final String ADVICE =
      "set "
          + ClientSettings.OWNER_ROLE
          + " to the role that owns the tables, or to none if the user may own them";
  private static final Set<String> HIBERNATE_DDL =
      Set.of("create", "create-only", "create-drop", "update");

  private final Log log = LogFactory.getLog("baokit");
  private final ConfigurableBeanFactory beans;
  private final Environment environment;
  private final String role;
  private volatile boolean isApplied;

  OwnerRole(ConfigurableBeanFactory beans, Environment environment) {
    this.beans = beans;
    this.environment = environment;
    this.role = environment.getProperty(ClientSettings.OWNER_ROLE, "").strip();
  }

  /** Returns the data source that {@code tool} must use instead of the one that Boot has chosen. */
  DataSource apply(String tool, DataSource chosen) {
    OwnerDataSource.Target target = OwnerDataSource.Target.find(chosen, beans);
    if (target == null) {
      return chosen;
    }
    if (ownsTables(target)) {
      log.warn(tool + TEMPORARY + "; " + ADVICE);
      return chosen;
    }
    isApplied = true;
    return new OwnerDataSource(target, role.isEmpty() ? NONE : role);
  }

  /** Like {@link #apply}, but a missing or conflicting role is an error. */
  DataSource applyToFlyway(DataSource chosen) {
    if (ownsTables(OwnerDataSource.Target.find(chosen, beans))) {
      throw new StartupException("Flyway" + TEMPORARY, ADVICE);
    }
    if (!role.isEmpty() && environment.containsProperty("spring.flyway.user")) {
      throw new StartupException(
          "spring.flyway.user conflicts with " + ClientSettings.OWNER_ROLE, "remove one of them");
    }
    return apply("Flyway", chosen);
  }

  /** Returns true if the temporary user would own the tables of a tool that uses {@code target}. */
  private boolean ownsTables(OwnerDataSource.Target target) {
    return role.isEmpty() && target != null && !target.hasSwitchedRole();
  }

  private boolean hasPoolSwitchedRole() {
    DataSource pool = beans.getBeanProvider(DataSource.class).getIfUnique();
    OwnerDataSource.Target target = OwnerDataSource.Target.find(pool, beans);
    return target != null && target.hasSwitchedRole();
  }

  /** Only warns, because a profile or a test may have turned the migrations off. */
  @Override
  public void afterSingletonsInstantiated() {
    if (role.equals(NONE)) {
      return;
    }
    if (!role.isEmpty() && !isApplied) {
      log.warn(
          ClientSettings.OWNER_ROLE
              + " has no effect, because neither Boot's Flyway, Liquibase nor SQL initialization"
              + " uses a KeptDataSource at startup; remove it, or give the tool that pool");
    }
    String ddl = environment.getProperty("spring.jpa.hibernate.ddl-auto", "");
    if (HIBERNATE_DDL.contains(ddl.toLowerCase(Locale.ROOT))
        && beans.containsSingleton(BaokitDataSourceAutoConfiguration.CREDENTIAL)
        && !hasPoolSwitchedRole()) {
      log.warn(
          "Hibernate"
              + TEMPORARY
              + "; replace spring.jpa.hibernate.ddl-auto with migrations, or set "
              + ClientSettings.OWNER_ROLE
              + " to none if the user may own them");
    }
  }
}

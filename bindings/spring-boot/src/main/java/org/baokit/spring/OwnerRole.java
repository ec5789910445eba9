package org.baokit.spring;

import javax.sql.DataSource;
import org.apache.commons.logging.LogFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.core.env.Environment;

/**
 * Applies {@code baokit.datasource.owner-role}, and stops a tool whose tables a temporary user
 * would own.
 */
final class OwnerRole implements SmartInitializingSingleton {
  /** The value that keeps the user's own role. */
  static final String NONE = "none";

  private static final String TEMPORARY =
      " would create tables as a temporary user, which PostgreSQL then can't drop, and whose"
          + " successors can't use them";
  private static final String OPT_OUT = " to none if the user may own them";

  private final ConfigurableBeanFactory beans;
  private final Environment environment;
  private final String role;
  private volatile boolean isApplied;

  OwnerRole(ConfigurableBeanFactory beans, Environment environment) {
    this.beans = beans;
    this.environment = environment;
    this.role = environment.getProperty(ClientSettings.OWNER_ROLE, "").strip();
  }

  /**
   * Returns the data source that {@code tool} must use instead of the one that Boot has chosen.
   * Fails if a temporary user would own the tables that it creates.
   */
  DataSource apply(String tool, DataSource chosen) {
    OwnerDataSource.Target target = OwnerDataSource.Target.find(chosen, beans);
    if (target == null) {
      return chosen;
    }
    if (role.isEmpty() && !target.hasSwitchedRole()) {
      if (target.hasLoginInUrl()) {
        return chosen;
      }
      if (target.isLeased() && target.isPostgres()) {
        throw new StartupException(
            tool + TEMPORARY,
            "set " + ClientSettings.OWNER_ROLE + " to the role that owns the tables, or" + OPT_OUT);
      }
      // Only a tool with its own URL still needs the pool's login.
      if (OwnerDataSource.Target.of(chosen) != null) {
        return chosen;
      }
    }
    isApplied = true;
    return new OwnerDataSource(target, role.isEmpty() ? NONE : role);
  }

  /** Like {@link #apply}, for scripts that only insert rows, and so need no owner. */
  DataSource applyToData(String tool, DataSource chosen) {
    return role.isEmpty() ? chosen : apply(tool, chosen);
  }

  /** Like {@link #apply}, but Flyway's own user conflicts with the role. */
  DataSource applyToFlyway(DataSource chosen) {
    if (!role.isEmpty() && environment.containsProperty("spring.flyway.user")) {
      throw new StartupException(
          "spring.flyway.user conflicts with " + ClientSettings.OWNER_ROLE, "remove one of them");
    }
    return apply("Flyway", chosen);
  }

  /**
   * Fails if a temporary user would own Hibernate's tables. The role can't apply, because Hibernate
   * creates them on the connections that it also uses for queries.
   */
  void checkHibernate(DataSource chosen) {
    OwnerDataSource.Target target = OwnerDataSource.Target.of(chosen);
    if (role.equals(NONE) || target == null) {
      return;
    }
    if (target.isLeased() && target.isPostgres() && !target.hasSwitchedRole()) {
      // If a role is set, the migrations need it, and "none" would take it from them.
      String optOut = role.isEmpty() ? ", or set " + ClientSettings.OWNER_ROLE + OPT_OUT : "";
      throw new StartupException(
          "Hibernate" + TEMPORARY,
          "replace its schema generation (ddl-auto or generate-ddl) with migrations" + optOut);
    }
  }

  /** Only warns, because a profile or a test may have turned the migrations off. */
  @Override
  public void afterSingletonsInstantiated() {
    if (!role.isEmpty() && !role.equals(NONE) && !isApplied) {
      LogFactory.getLog("baokit")
          .warn(
              ClientSettings.OWNER_ROLE
                  + " has no effect, because neither Boot's Flyway, Liquibase nor SQL"
                  + " initialization uses a KeptDataSource at startup; remove it, or give the tool"
                  + " that pool");
    }
  }
}

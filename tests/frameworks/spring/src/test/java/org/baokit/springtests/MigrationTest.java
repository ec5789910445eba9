package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.List;
import javax.sql.DataSource;
import org.baokit.KeptDataSource;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.jdbc.core.JdbcTemplate;

class MigrationTest extends ApplicationFixture {
  private static final String FLYWAY =
      "spring.flyway.enabled=true\nspring.flyway.locations=classpath:migrations\n";
  private static final String LIQUIBASE =
      "spring.liquibase.enabled=true\nspring.liquibase.change-log=classpath:changelog.sql\n"
          + "spring.liquibase.analytics-enabled=false\n";
  private static final String SCRIPT =
      "spring.sql.init.mode=always\n"
          + "spring.sql.init.schema-locations=classpath:migrations/V1__migrated.sql\n";
  private static final String OWNER = "baokit.datasource.owner-role=app\n";
  private static final String UNUSED = "owner-role has no effect";

  @AfterEach
  void dropTables() {
    Servers.SQL.execute(
        "DROP TABLE IF EXISTS migrated, flyway_schema_history, databasechangelog,"
            + " databasechangeloglock");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        LIQUIBASE,
        LIQUIBASE + "spring.liquibase.url=${spring.datasource.url}",
        FLYWAY + "spring.flyway.url=${spring.datasource.url}",
        SCRIPT
      })
  void toolRunsAsOwnerAndTheUserCanBeDropped(String tool) throws Exception {
    var context = start(ROOT + Servers.pool("tool") + OWNER + tool, Full.class);
    assertThat(owners()).containsOnly("app");
    assertThat(
            new JdbcTemplate(context.getBean(DataSource.class))
                .queryForObject("SELECT login = current_user FROM migrated", Boolean.class))
        .isTrue();
    context.close();
    assertThat(Servers.users("tool")).isEmpty();
    assertThat(log()).doesNotContain(UNUSED);
  }

  @ParameterizedTest
  @ValueSource(strings = {LIQUIBASE, SCRIPT})
  void toolWithoutOwnerRoleWarns(String tool) throws Exception {
    start(ROOT + Servers.pool("warned") + tool, Full.class);
    assertThat(log()).contains("as a temporary user", "set baokit.datasource.owner-role");
  }

  @Test
  void unusedOwnerRoleAndHibernateDdlWarn() throws Exception {
    // Without a mode, Boot runs the script only on an embedded database.
    String properties =
        SCRIPT.replace("always", "embedded") + OWNER + "spring.jpa.hibernate.ddl-auto=update";
    start(ROOT + Servers.pool("unused") + properties, Full.class);
    assertThat(log()).contains(UNUSED, "Hibernate creates tables as a temporary user");
  }

  @Test
  void flywayDataSourceLogsInWithItsOwnCredential() throws Exception {
    Servers.pool("migrations");
    String second =
        "migrations.jdbc-url=${spring.datasource.url}\nmigrations.maximum-pool-size=1\n";
    var context =
        start(ROOT + Servers.pool("first") + FLYWAY + OWNER + second, Full.class, SecondPool.class);
    assertThat(Servers.SQL.queryForList("SELECT login FROM migrated", String.class))
        .isEqualTo(Servers.users("migrations"));
    assertThat(owners()).containsOnly("app");
    assertThat(
            new JdbcTemplate(context.getBean(KeptDataSource.class))
                .queryForList("SELECT session_user", String.class))
        .isEqualTo(Servers.users("first"));
    context.close();
    assertThat(Servers.users("migrations")).isEmpty();
  }

  @Test
  void flywayRunsAsOwnerOnItsOwnConnections() throws Exception {
    var context =
        start(
            ROOT
                + Servers.pool("flyway")
                + FLYWAY
                + "baokit.datasource.owner-role=app\nspring.datasource.hikari.maximum-pool-size=1",
            Full.class);
    assertThat(owners()).containsExactly("app", "app");
    JdbcTemplate pool = new JdbcTemplate(context.getBean(DataSource.class));
    assertThat(
            pool.queryForObject(
                "SELECT login = session_user AND current_user = session_user FROM migrated",
                Boolean.class))
        .isTrue();
    context.close();
    assertThat(Servers.users("flyway")).isEmpty();
  }

  @Test
  void flywayNeedsEitherOwnerRoleOrItsOwnUser() throws Exception {
    String properties = ROOT + Servers.pool("noowner") + FLYWAY;
    assertThat(failure(properties, Full.class)).contains("set baokit.datasource.owner-role");
    assertThat(
            failure(
                properties + "baokit.datasource.owner-role=app\nspring.flyway.user=x", Full.class))
        .contains("spring.flyway.user conflicts");
  }

  @Test
  void flywayMigratesThePoolsSchema() throws Exception {
    Servers.SQL.execute("CREATE SCHEMA orders AUTHORIZATION app");
    try {
      start(
          ROOT
              + Servers.pool("schema")
              + FLYWAY
              + "baokit.datasource.owner-role=app\nspring.datasource.hikari.schema=orders",
          Full.class);
      assertThat(
              Servers.SQL.queryForList(
                  "SELECT tableowner FROM pg_tables WHERE schemaname = 'orders'", String.class))
          .containsExactly("app", "app");
    } finally {
      Servers.SQL.execute("DROP SCHEMA orders CASCADE");
    }
  }

  @Test
  void ownerRoleNoneKeepsUsersRole() throws Exception {
    Servers.SQL.execute("CREATE SCHEMA own AUTHORIZATION app");
    try {
      start(
          ROOT
              + Servers.pool("own")
              + FLYWAY
              + "baokit.datasource.owner-role=none\nspring.flyway.schemas=own",
          Full.class);
      assertThat(
              Servers.SQL.queryForList(
                  "SELECT DISTINCT tableowner FROM pg_tables WHERE schemaname = 'own'",
                  String.class))
          .isEqualTo(Servers.users("own"));
    } finally {
      Servers.SQL.execute("DROP SCHEMA own CASCADE");
    }
  }

  private static List<String> owners() {
    return Servers.SQL.queryForList(
        "SELECT tableowner FROM pg_tables WHERE schemaname = 'public'", String.class);
  }
}

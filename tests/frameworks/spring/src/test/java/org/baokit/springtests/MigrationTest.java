package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;
import static org.baokit.springtests.OwnershipTest.WITHOUT_LOB;

import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import liquibase.integration.spring.SpringLiquibase;
import org.baokit.KeptDataSource;
import org.baokit.springtests.OwnershipTest.Jpa;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.context.annotation.Bean;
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

  private static final String HIBERNATE = "spring.jpa.hibernate.ddl-auto=update\n";
  private static final String JPA_ACTION =
      "spring.jpa.properties.jakarta.persistence.schema-generation.database.action=";

  static class IdleLiquibase {
    @Bean
    SpringLiquibase liquibase(DataSource pool) {
      SpringLiquibase liquibase = new SpringLiquibase();
      liquibase.setDataSource(pool);
      liquibase.setShouldRun(false);
      return liquibase;
    }
  }

  @AfterEach
  void dropTables() {
    Servers.SQL.execute(
        "DROP TABLE IF EXISTS migrated, flyway_schema_history, databasechangelog,"
            + " databasechangeloglock, photo");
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
  @ValueSource(
      strings = {
        FLYWAY,
        LIQUIBASE,
        LIQUIBASE + "spring.liquibase.url=${spring.datasource.url}",
        SCRIPT,
        SCRIPT + "spring.sql.init.schema-locations=optional:classpath*:migrations/*.sql"
      })
  void leasedUserWithoutOwnerRoleFailsBeforeCreatingTables(String tool) throws Exception {
    assertThat(failure(ROOT + Servers.pool("refused") + tool, Full.class))
        .containsSubsequence("as a temporary user", "Action:", "set baokit.datasource.owner-role");
    assertThat(owners()).isEmpty();
    assertThat(Servers.users("refused")).isEmpty();
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        HIBERNATE,
        HIBERNATE + OWNER,
        "spring.jpa.hibernate.ddl-auto=create",
        "spring.jpa.generate-ddl=true",
        "spring.jpa.properties.hibernate.hbm2ddl.auto=create-only",
        JPA_ACTION + "drop-and-create"
      })
  void leasedUserFailsBeforeHibernateCreatesTables(String ddl) throws Exception {
    assertThat(failure(ROOT + Servers.pool("ddl") + WITHOUT_LOB + ddl, Jpa.class))
        .containsSubsequence("Hibernate", "as a temporary user", "Action:", "migrations");
    assertThat(owners()).isEmpty();
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "spring.sql.init.mode=always",
        "spring.sql.init.mode=always\nspring.sql.init.data-locations=classpath:rows.sql",
        "spring.jpa.hibernate.ddl-auto=validate\nspring.jpa.generate-ddl=true",
        HIBERNATE + JPA_ACTION + "none"
      })
  void leasedUserStartsIfNoToolCreatesTables(String tool) throws Exception {
    Servers.SQL.execute("CREATE TABLE photo (id bigint, content bytea); GRANT ALL ON photo TO app");
    start(ROOT + Servers.pool("idle") + WITHOUT_LOB + tool, Jpa.class, IdleLiquibase.class);
    assertThat(owners()).containsExactly("postgres");
    assertThat(Servers.SQL.queryForList("TABLE photo")).hasSize(tool.contains("rows.sql") ? 1 : 0);
    assertThat(log()).doesNotContain("temporary user");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "spring.liquibase.user=postgres\nspring.liquibase.password=",
        "spring.liquibase.url=${spring.datasource.url}?user=postgres&password="
      })
  void leasedUserStartsIfTheToolHasItsOwnLogin(String login) throws Exception {
    start(ROOT + Servers.pool("login") + LIQUIBASE + login + Servers.PASSWORD, Full.class);
    assertThat(owners()).containsOnly("postgres");
    assertThat(log()).doesNotContain("temporary user");
  }

  @ParameterizedTest
  @ValueSource(strings = {LIQUIBASE, SCRIPT, HIBERNATE})
  void leasedUserCreatesTablesWithOwnerRoleNone(String tool) throws Exception {
    String none = "baokit.datasource.owner-role=none\n";
    start(ROOT + Servers.pool("optout") + WITHOUT_LOB + none + tool, Jpa.class);
    assertThat(owners()).isNotEmpty().isSubsetOf(Servers.users("optout"));
  }

  @ParameterizedTest
  @ValueSource(strings = {LIQUIBASE, SCRIPT})
  void switchingRoleNeedsNoOwnerRole(String tool) throws Exception {
    start(ROOT + Servers.switchingPool("starts") + tool, Full.class);
    assertThat(owners()).containsOnly("app");
    assertThat(log()).doesNotContain("temporary user");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        FLYWAY,
        FLYWAY + "spring.flyway.url=${spring.datasource.url}",
        LIQUIBASE,
        SCRIPT,
        HIBERNATE
      })
  void staticRoleNeedsNoOwnerRole(String tool) throws Exception {
    start(ROOT + Servers.staticPool("fixed") + WITHOUT_LOB + tool, Jpa.class);
    assertThat(owners()).containsOnly("fixed");
    assertThat(log()).doesNotContain("temporary user");
  }

  @Test
  void kv2SecretNeedsNoOwnerRole() throws Exception {
    Servers.write("db", Map.of("username", "postgres", "password", Servers.PASSWORD));
    String pool = Servers.pool("kv").replace("database://database/kv", "kv2://secret/db");
    start(ROOT + pool + FLYWAY, Full.class);
    assertThat(owners()).containsOnly("postgres");
  }

  @Test
  void otherDatabaseNeedsNoOwnerRole() throws Exception {
    // H2 creates the database for the first user that connects.
    String url = "jdbc:h2:mem:other";
    String pool = Servers.pool("h2").replace(Servers.DATABASE, url);
    String tools =
        FLYWAY
            + "spring.flyway.baseline-on-migrate=true\nspring.flyway.locations=classpath:none\n"
            + SCRIPT.replace("migrations/V1__migrated.sql", "portable.sql")
            + LIQUIBASE.replace("changelog.sql", "portable.sql")
            + HIBERNATE;
    var context = start(ROOT + pool + WITHOUT_LOB + tools, Jpa.class);
    assertThat(context.getBean(JdbcTemplate.class).queryForList("SELECT * FROM photo, portable"))
        .isEmpty();
    assertThat(log()).doesNotContain("temporary user");
  }

  @Test
  void leasedSecondPoolFailsBesideAStaticRole() throws Exception {
    Servers.pool("migrations");
    String second = "migrations.jdbc-url=${spring.datasource.url}\n";
    assertThat(
            failure(
                ROOT + Servers.staticPool("fixed") + FLYWAY + second, Full.class, SecondPool.class))
        .contains("as a temporary user");
  }

  @Test
  void unusedOwnerRoleWarns() throws Exception {
    // Without a mode, Boot runs the script only on an embedded database.
    start(ROOT + Servers.pool("unused") + SCRIPT.replace("always", "embedded") + OWNER, Full.class);
    assertThat(log()).contains(UNUSED);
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
  void flywayUserConflictsWithOwnerRole() throws Exception {
    String properties = ROOT + Servers.pool("noowner") + FLYWAY;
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

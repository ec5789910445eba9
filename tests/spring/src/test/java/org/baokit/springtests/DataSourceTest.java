package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import org.baokit.BlockingClient;
import org.baokit.BlockingKept;
import org.baokit.KeptDataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.config.DestructionAwareBeanPostProcessor;
import org.springframework.jdbc.core.JdbcTemplate;

class DataSourceTest extends ApplicationFixture {
  private static final String FLYWAY =
      "spring.flyway.enabled=true\nspring.flyway.locations=classpath:migrations\n";

  static class ShutdownRecorder implements DestructionAwareBeanPostProcessor {
    final List<Object> closed = new ArrayList<>();

    @Override
    public void postProcessBeforeDestruction(Object bean, String name) {
      closed.add(bean);
    }
  }

  @Test
  void poolHonoursHikariProperties() throws Exception {
    var context =
        start(
            ROOT
                + Servers.pool("tuned")
                + """
                spring.datasource.name=orders
                spring.datasource.hikari.maximum-pool-size=2
                spring.datasource.hikari.connection-init-sql=SET statement_timeout = '77s'
                spring.datasource.hikari.data-source-properties.ApplicationName=tuned
                """);
    KeptDataSource pool = context.getBean(KeptDataSource.class);
    String query =
        "SELECT concat_ws(' ', session_user, current_setting('statement_timeout'),"
            + " current_setting('application_name'))";
    assertThat(new JdbcTemplate(pool).queryForObject(query, String.class))
        .isEqualTo(Servers.users("tuned").get(0) + " 77s tuned");
    assertThat(pool.getMaximumPoolSize()).isEqualTo(2);
    assertThat(pool.getPoolName()).isEqualTo("orders");
  }

  @ParameterizedTest
  @ValueSource(strings = {"username", "hikari.password", "type"})
  void conflictingPropertyFailsAndLeavesNoUser(String name) throws Exception {
    assertThat(failure(ROOT + Servers.pool("clash") + "spring.datasource." + name + "=" + MARKER))
        .contains(name + " conflicts with");
    assertThat(Servers.users("clash")).isEmpty();
  }

  @Test
  void missingUrlOrRoleGivesAnalysis() throws Exception {
    assertThat(failure(ROOT + Servers.pool("nourl").replace("spring.datasource.url", "unused")))
        .contains("set spring.datasource.url");
    assertThat(failure(ROOT + "baokit.datasource.credential=openbao+database://database/absent"))
        .contains("could not obtain baokit.datasource.credential");
  }

  @Test
  void shutdownClosesPoolThenCredentialThenClient() throws Exception {
    Servers.write("ordered", Map.of("key", MARKER));
    String login =
        Servers.singleUseLogin("ordered", "path \"*\" { capabilities = [\"read\", \"update\"] }");
    int tokens = Servers.countTokens();
    var context =
        start(
            login + Servers.pool("ordered") + "spring.config.import=baokit:secret/ordered",
            Minimal.class,
            ShutdownRecorder.class);
    KeptDataSource pool = context.getBean(KeptDataSource.class);
    pool.getConnection().close();
    List<Object> closed = context.getBean(ShutdownRecorder.class).closed;
    List<Object> expected =
        List.of(pool, context.getBean(BlockingKept.class), context.getBean(BlockingClient.class));
    context.close();
    assertThat(closed).containsSubsequence(expected);
    assertThat(pool.isClosed()).isTrue();
    assertThat(Servers.users("ordered")).isEmpty();
    assertThat(Servers.countTokens()).isEqualTo(tokens);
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
    assertThat(
            Servers.SQL.queryForList(
                "SELECT tableowner FROM pg_tables WHERE schemaname = 'public'", String.class))
        .containsExactly("app", "app");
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
}

package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;

import com.zaxxer.hikari.HikariDataSource;
import java.lang.management.ManagementFactory;
import java.sql.Connection;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import javax.management.ObjectName;
import javax.sql.DataSource;
import org.baokit.BlockingClient;
import org.baokit.BlockingKept;
import org.baokit.KeptDataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.config.DestructionAwareBeanPostProcessor;
import org.springframework.boot.jdbc.autoconfigure.JdbcConnectionDetails;
import org.springframework.context.ApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;

class DataSourceTest extends ApplicationFixture {
  static class UrlOnly implements JdbcConnectionDetails {
    @Override
    public String getJdbcUrl() {
      return Servers.DATABASE;
    }

    @Override
    public String getUsername() {
      return null;
    }

    @Override
    public String getPassword() {
      return null;
    }
  }

  static class WithUser extends UrlOnly {
    @Override
    public String getUsername() {
      return "postgres";
    }

    @Override
    public String getPassword() {
      return Servers.PASSWORD;
    }
  }

  static class ShutdownRecorder implements DestructionAwareBeanPostProcessor {
    final List<Object> closed = new ArrayList<>();

    @Override
    public void postProcessBeforeDestruction(Object bean, String name) {
      closed.add(bean);
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"eager", "lazy"})
  void poolRegistersItsOwnMBeans(String fetch) throws Exception {
    String jmx =
        """
        spring.jmx.enabled=true
        spring.datasource.name=shop
        spring.datasource.hikari.register-mbeans=true
        spring.datasource.connection-fetch=
        """;
    var context = start(ROOT + Servers.pool("jmx") + jmx.strip() + fetch, Full.class);
    context.getBean(JdbcTemplate.class).execute("SELECT 1");
    ObjectName pools = new ObjectName("com.zaxxer.hikari:*");
    assertThat(ManagementFactory.getPlatformMBeanServer().queryNames(pools, null)).hasSize(2);
  }

  @Test
  void lazyConnectionIsFetchedForItsFirstStatement() throws Exception {
    String lazy = "spring.jmx.enabled=true\nspring.datasource.connection-fetch=lazy";
    var context = start(ROOT + Servers.pool("lazy") + lazy, Full.class);
    DataSource source = context.getBean(DataSource.class);
    KeptDataSource pool = source.unwrap(KeptDataSource.class);
    try (Connection connection = source.getConnection()) {
      assertThat(pool.getHikariPoolMXBean().getActiveConnections()).isZero();
      connection.createStatement().execute("SELECT 1");
      assertThat(pool.getHikariPoolMXBean().getActiveConnections()).isOne();
    }
    context.close();
    assertThat(pool.isClosed()).isTrue();
    assertThat(Servers.users("lazy")).isEmpty();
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

  @ParameterizedTest
  @ValueSource(strings = {"division/db/app", "division/db/static-creds/app"})
  void credentialsNestedMountIsAllowed(String path) {
    // Only the server knows that nothing is mounted there.
    assertThat(failure(ROOT + "baokit.datasource.credential=openbao+database://" + path))
        .contains("MOUNT_NOT_FOUND");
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
  void connectionDetailsWithoutUserSupplyTheUrl() throws Exception {
    String properties = Servers.pool("details") + "spring.datasource.url=jdbc:postgresql:unused";
    var context = start(ROOT + properties, Full.class, UrlOnly.class);
    assertThat(List.of(sessionUser(context))).isEqualTo(Servers.users("details"));
  }

  @Test
  void connectionDetailsWithUserReplaceTheCredential() throws Exception {
    String properties = Servers.pool("container") + "spring.datasource.hikari.pool-name=own";
    var context = start(ROOT + properties, Full.class, WithUser.class);
    assertThat(sessionUser(context)).isEqualTo("postgres");
    assertThat(context.getBean(HikariDataSource.class).getPoolName()).isEqualTo("own");
    assertThat(Servers.users("container")).isEmpty();
    assertThat(log()).contains("baokit.datasource.credential is not used");
  }

  @Test
  void emptyCredentialIsUnset() throws Exception {
    String properties =
        """
        baokit.datasource.credential=
        spring.datasource.username=postgres
        spring.datasource.password=%s
        """
            .formatted(Servers.PASSWORD);
    var context = start(ROOT + Servers.pool("empty") + properties, Full.class);
    assertThat(sessionUser(context)).isEqualTo("postgres");
  }

  @Test
  void emptyUsernameIsNoConflict() throws Exception {
    var context = start(ROOT + Servers.pool("cleared") + "spring.datasource.username=");
    assertThat(List.of(sessionUser(context))).isEqualTo(Servers.users("cleared"));
  }

  @Test
  void missingHikariGivesAnalysis() throws Exception {
    String properties = ROOT + Servers.pool("nohikari") + "baokit.datasource.owner-role=app";
    assertThat(runWithout("HikariCP|flyway|liquibase|spring-cloud", properties, Minimal.class))
        .containsSubsequence("needs HikariCP", "Action:", "com.zaxxer:HikariCP")
        .doesNotContain("NoClassDefFoundError");
  }

  private static String sessionUser(ApplicationContext context) {
    return new JdbcTemplate(context.getBean(DataSource.class))
        .queryForObject("SELECT session_user", String.class);
  }
}

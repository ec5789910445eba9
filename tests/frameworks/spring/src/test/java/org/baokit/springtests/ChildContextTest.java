package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.util.Map;
import javax.sql.DataSource;
import org.baokit.BlockingClient;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;

/** A child context never uses its parent's login in place of its own. It closes with its parent. */
class ChildContextTest extends ApplicationFixture {
  private static final String IMPORT = "spring.config.import=baokit:secret/family\n";
  private static final String READER = "path \"*\" { capabilities = [\"read\", \"update\"] }";

  @BeforeAll
  static void writeSecret() throws Exception {
    Servers.write("family", Map.of("key", MARKER));
  }

  @ParameterizedTest
  @CsvSource({"false,false", "true,false", "false,true", "true,true"})
  void childWithOwnSettingsGetsOwnClient(boolean parentImports, boolean childImports)
      throws Exception {
    var parent = start(login("acme") + (parentImports ? IMPORT : ""));
    try (var child = child(parent, login("globex") + (childImports ? IMPORT : ""))) {
      assertLogin(child, "globex");
      assertLogin(child(child, ""), "globex");
    }
    assertLogin(parent, "acme");
  }

  @Test
  void childThatChangesSharedEnvironmentGetsOwnClient() throws Exception {
    var parent = start(login("acme") + IMPORT);
    var child = builder(parent).environment(parent.getEnvironment());
    assertLogin(child.run(arguments(login("globex"))), "globex");
  }

  @Test
  void childWithSameSettingsSharesClientAndPool() throws Exception {
    String properties = ROOT + IMPORT + Servers.pool("family");
    var parent = start(properties);
    for (String own : new String[] {"", properties}) {
      var child = child(parent, own);
      assertThat(child.getBean(BlockingClient.class))
          .isSameAs(parent.getBean(BlockingClient.class));
      assertThat(child.getBean(DataSource.class)).isSameAs(parent.getBean(DataSource.class));
    }
  }

  @Test
  void childPoolUsesChildClient() throws Exception {
    String mounts = "baokit.allowed-mounts=openbao+database:database\n";
    var parent = start(Servers.singleUseLogin("denied", "# Nothing.") + mounts);
    var pool = child(parent, login("globex") + Servers.pool("globex")).getBean(DataSource.class);
    assertThat(new JdbcTemplate(pool).queryForObject("SELECT current_user", String.class))
        .contains("-globex-");
  }

  @Test
  void inheritedPoolWithAnotherLoginFails() throws Exception {
    var parent = start(login("acme") + Servers.pool("acme"));
    for (String own : new String[] {Servers.pool("globex"), login("globex")}) {
      assertThatThrownBy(() -> child(parent, own)).hasStackTraceContaining("parent's DataSource");
    }
    assertLogin(child(parent, login("globex") + "baokit.datasource.credential="), "globex");
  }

  @Test
  void loginThatMixesWithInheritedOneFails() throws Exception {
    var parent = start(login("acme"));
    assertThatThrownBy(() -> child(parent, "baokit.token=" + MARKER))
        .hasStackTraceContaining("sets baokit.token, but also has its parent's baokit.role-id");
  }

  @Test
  void applicationsClientIsInheritedOnlyWithSameSettings() throws Exception {
    var parent = start("", Minimal.class, ClientTest.OwnClient.class);
    assertLogin(child(parent, ""), "root");
    assertThatThrownBy(() -> child(parent, login("globex")))
        .hasStackTraceContaining("parent's BlockingClient");
    var child = builder(parent).sources(ClientTest.OwnClient.class).run(arguments(ROOT));
    assertThat(child.getBeansOfType(BlockingClient.class)).containsOnlyKeys("own");
  }

  private static String login(String policy) throws Exception {
    return Servers.singleUseLogin(policy, READER);
  }

  private static void assertLogin(ApplicationContext context, String policy) throws Exception {
    assertThat(context.getBean(BlockingClient.class).lookupSelf().getPolicies()).contains(policy);
  }

  private static ConfigurableApplicationContext child(
      ConfigurableApplicationContext parent, String properties) {
    return builder(parent).run(arguments(properties));
  }

  private static SpringApplicationBuilder builder(ConfigurableApplicationContext parent) {
    return new SpringApplicationBuilder(Minimal.class)
        .parent(parent)
        .registerShutdownHook(false)
        .properties("spring.main.web-application-type=none", "spring.main.banner-mode=off");
  }

  private static String[] arguments(String properties) {
    return properties.lines().map(line -> "--" + line).toArray(String[]::new);
  }
}

package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.nio.file.Files;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.cloud.autoconfigure.RefreshAutoConfiguration;
import org.springframework.cloud.context.refresh.ContextRefresher;
import org.springframework.context.ApplicationContext;

/** Spring Cloud's refresh. {@link ActuatorTest} covers its endpoint and the pools. */
class RefreshTest extends ApplicationFixture {
  private static final String READER = "path \"secret/*\" { capabilities = [\"read\"] }";

  @ImportAutoConfiguration(RefreshAutoConfiguration.class)
  static class Refreshable extends Minimal {}

  @Test
  void refreshBypassesTheCacheAndKeepsThePrecedence() throws Exception {
    Servers.write("fresh", Map.of("a", "old", "b", "old"));
    Servers.write("fresh/eu", Map.of("b", "eu"));
    String properties =
        """
        spring.config.import=baokit:secret/fresh
        spring.profiles.active=eu,prod
        baokit.cache-ttl=1h
        a=file
        """;
    var context = start(ROOT + properties, Refreshable.class);
    Servers.write("fresh", Map.of("a", "${new}", "b", "new", "c", "new"));
    Servers.request("DELETE", "secret/data/fresh/eu", null);
    Servers.write("fresh/prod", Map.of("c", "prod"));
    assertThat(refresher(context).refresh()).containsOnly("a", "b", "c");
    assertThat(context.getEnvironment().resolvePlaceholders("${a} ${b} ${c}"))
        .isEqualTo("${new} new prod");
  }

  @Test
  void failedRefreshKeepsTheValues() throws Exception {
    Servers.write("lost", Map.of("a", "old"));
    var context = start(ROOT + "spring.config.import=baokit:secret/lost", Refreshable.class);
    Servers.request("DELETE", "secret/data/lost", null);
    assertThatThrownBy(refresher(context)::refresh).hasMessageContaining("SECRET_DELETED");
    assertThat(context.getEnvironment().getProperty("a")).isEqualTo("old");
  }

  @Test
  void importsKeepTheirClientBesideAnOwnBean() throws Exception {
    Servers.write("apart", Map.of("a", "old"));
    String login = Servers.singleUseLogin("apart", READER);
    int tokens = Servers.countTokens();
    var context =
        start(
            login + "spring.config.import=baokit:secret/apart",
            Refreshable.class,
            ClientTest.OwnClient.class);
    Servers.write("apart", Map.of("a", "new"));
    assertThat(refresher(context).refresh()).containsOnly("a");
    context.close();
    assertThat(Servers.countTokens()).isEqualTo(tokens);
  }

  @Test
  void firstImportNeedsARestart() throws Exception {
    var context = start(ROOT, Refreshable.class);
    Files.writeString(
        folder.resolve("application.properties"), ROOT + "spring.config.import=baokit:secret/late");
    assertThatThrownBy(refresher(context)::refresh).hasMessageContaining("restart");
  }

  private static ContextRefresher refresher(ApplicationContext context) {
    return context.getBean(ContextRefresher.class);
  }
}

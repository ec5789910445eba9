package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;

import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.baokit.KeptDataSource;
import org.junit.jupiter.api.Test;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.json.JsonParserFactory;
import org.springframework.context.ConfigurableApplicationContext;

class ActuatorTest extends ApplicationFixture {
  private final HttpClient http = HttpClient.newHttpClient();
  private String port;

  @ConfigurationProperties("shop")
  record Shop(
      String key,
      int pin,
      List<String> keys,
      Map<String, String> partners,
      String link,
      List<String> split,
      String title) {}

  @EnableConfigurationProperties(Shop.class)
  static class WithShop {}

  @Test
  void envAndConfigpropsHideImportedValues() throws Exception {
    Servers.write(
        "shop",
        Map.of(
            "shop",
            Map.of(
                "key",
                MARKER + "${a}",
                "pin",
                918273645,
                "keys",
                List.of(MARKER + "b"),
                "partners",
                Map.of("one", MARKER + "c")),
            "joined",
            MARKER + "d, " + MARKER + "e"));
    serve(
        ROOT
            + """
            spring.config.import=baokit:secret/shop
            shop.link=https://user:${shop.key}@shop.example
            shop.split=${joined}
            shop.title=visible-title
            management.endpoint.env.show-values=always
            management.endpoint.configprops.show-values=always
            """);
    for (String endpoint :
        List.of("env", "configprops", "env/shop.key", "env/shop.link", "configprops/shop")) {
      assertThat(get(endpoint)).contains("******").doesNotContain(MARKER, "918273645");
    }
    assertThat(get("env")).contains("visible-title", "baokit:secret/shop");
    assertThat(get("configprops")).contains("visible-title");
  }

  @Test
  void envHidesTheClientsCredentials() throws Exception {
    String login = Servers.singleUseLogin("masked", "path \"*\" { capabilities = [\"read\"] }");
    String secretId = login.replaceAll("(?s).*secret-id=(\\S+).*", "$1");
    variables.putAll(Map.of("INJECTED", secretId, "VAULT_TOKEN", MARKER));
    serve(
        login.replace(secretId, "${INJECTED}")
            + """
            shop.link=--baokit.secret-id=${INJECTED}
            management.endpoint.env.show-values=always
            """);
    assertThat(get("env")).doesNotContain(secretId, MARKER).contains(Servers.OPENBAO);
    assertThat(get("env/baokit.secret-id")).doesNotContain(secretId);
  }

  @Test
  void envHidesTheGatewaysHeaders() throws Exception {
    variables.put("GATEWAY_KEY", MARKER + "-injected");
    variables.put("OPENBAO_HEADERS", "{\"X-Gateway\": \"" + MARKER + "-overridden\"}");
    // The value is escaped here, as in SPRING_APPLICATION_JSON.
    variables.put("COPY", "{\"headers\": \"{\\\"X-Id\\\": \\\"" + MARKER + "-literal\\\"}\"}");
    serve(
        ROOT
            + """
            baokit.headers={"X-Id": "%s-literal", "X-Gateway": "Bearer ${GATEWAY_KEY}"}
            management.endpoint.env.show-values=always
            """
                .formatted(MARKER));
    assertThat(get("env/baokit.headers")).contains("******").doesNotContain(MARKER);
    assertThat(get("env")).contains(Servers.OPENBAO).doesNotContain(MARKER);
  }

  @Test
  void shortValueHidesOnlyItselfAndPlaceholdersThatUseIt() throws Exception {
    Servers.write("short", Map.of("retries", 3, "pin", "x7q"));
    serve(
        ROOT
            + """
            spring.config.import=baokit:secret/short
            shop.title=visible-3
            shop.key=${unset:default-3}
            base=user:${pin}
            shop.link=https://${base}@shop.example
            management.endpoint.env.show-values=always
            management.endpoint.configprops.show-values=always
            """);
    for (String endpoint : List.of("env", "configprops/shop")) {
      assertThat(get(endpoint)).contains("visible-3", "default-3").doesNotContain("x7q");
    }
    assertThat(get("env/retries")).contains("******").doesNotContain("\"3\"");
  }

  @Test
  void refreshReadsSecretsAgainAndLeavesPoolsAlone() throws Exception {
    Servers.write("refreshed", Map.of("token", MARKER + "old", "same", "value"));
    Servers.pool("migrations");
    var context =
        serve(
            Servers.singleUseLogin("refreshed", "path \"*\" { capabilities = [\"read\"] }")
                + """
                spring.config.import=baokit:secret/refreshed
                spring.datasource.hikari.pool-name=orders
                migrations.jdbc-url=${spring.datasource.url}
                shop.link=https://${token}@shop.example
                management.endpoint.configprops.show-values=always
                """,
            SecondPool.class);
    assertThat(status("health")).isEqualTo("UP");
    Servers.write("refreshed", Map.of("token", MARKER + "new", "same", "value"));

    assertThat(send("POST", "refresh")).isEqualTo("[\"token\"]");
    assertThat(context.getEnvironment().getProperty("token")).isEqualTo(MARKER + "new");
    assertThat(status("health")).isEqualTo("UP");
    for (KeptDataSource pool : context.getBeansOfType(KeptDataSource.class).values()) {
      pool.getConnection().close();
    }
    // Spring Cloud can't rebind a record, so it still has the old value.
    assertThat(get("configprops")).contains("orders").doesNotContain(MARKER);
  }

  @Test
  void outageDegradesIndicatorButNotLiveness() throws Exception {
    try (Forwarder openbao = new Forwarder()) {
      serve(
          ROOT
              + "baokit.url="
              + openbao.url()
              + """

              management.endpoint.health.show-details=always
              management.endpoint.health.probes.enabled=true
              """);
      awaitIndicator("\"UP\"");
      openbao.isDown = true;
      awaitIndicator("\"advice\"");
      assertThat(status("health/baokit")).isEqualTo("DEGRADED");
      for (String endpoint : List.of("health", "health/liveness", "health/readiness")) {
        assertThat(status(endpoint)).isEqualTo("UP");
      }
      openbao.isDown = false;
      awaitIndicator("\"UP\"");
    }
  }

  private ConfigurableApplicationContext serve(String properties, Class<?>... others)
      throws Exception {
    String web =
        """
        spring.main.web-application-type=servlet
        server.address=127.0.0.1
        server.port=0
        management.endpoints.web.exposure.include=env,configprops,health,refresh
        """;
    Class<?>[] sources =
        Stream.concat(Stream.of(Full.class, WithShop.class), Stream.of(others))
            .toArray(Class[]::new);
    var context = start(web + Servers.pool("web") + properties, sources);
    port = context.getEnvironment().getProperty("local.server.port");
    return context;
  }

  private void awaitIndicator(String text) throws Exception {
    String body = "";
    for (int attempt = 0; attempt < 200 && !body.contains(text); attempt++) {
      Thread.sleep(100);
      body = get("health/baokit");
    }
    assertThat(body).contains(text);
  }

  private Object status(String endpoint) throws Exception {
    return JsonParserFactory.getJsonParser().parseMap(get(endpoint)).get("status");
  }

  private String get(String endpoint) throws Exception {
    return send("GET", endpoint);
  }

  private String send(String method, String endpoint) throws Exception {
    HttpRequest request =
        HttpRequest.newBuilder(URI.create("http://127.0.0.1:" + port + "/actuator/" + endpoint))
            .method(method, HttpRequest.BodyPublishers.noBody())
            .build();
    HttpResponse<String> response = http.send(request, HttpResponse.BodyHandlers.ofString());
    assertThat(response.statusCode()).isEqualTo(200);
    return response.body();
  }
}

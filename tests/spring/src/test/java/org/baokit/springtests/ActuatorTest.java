package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;

import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.json.JsonParserFactory;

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

  private void serve(String properties) throws Exception {
    String web =
        """
        spring.main.web-application-type=servlet
        server.address=127.0.0.1
        server.port=0
        management.endpoints.web.exposure.include=env,configprops,health
        """;
    port =
        start(web + Servers.pool("web") + properties, Full.class, WithShop.class)
            .getEnvironment()
            .getProperty("local.server.port");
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
    HttpRequest request =
        HttpRequest.newBuilder(URI.create("http://127.0.0.1:" + port + "/actuator/" + endpoint))
            .build();
    HttpResponse<String> response = http.send(request, HttpResponse.BodyHandlers.ofString());
    assertThat(response.statusCode()).isEqualTo(200);
    return response.body();
  }
}

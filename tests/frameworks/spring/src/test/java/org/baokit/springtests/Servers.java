package org.baokit.springtests;

import java.util.List;
import java.util.Map;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.Client;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** Administers the servers that spring_servers.py started. */
final class Servers {
  static final String OPENBAO = System.getenv("TEST_OPENBAO");
  static final String DATABASE = System.getenv("TEST_DATABASE");
  static final String PASSWORD = System.getenv("TEST_PASSWORD");
  static final JdbcTemplate SQL =
      new JdbcTemplate(new DriverManagerDataSource(DATABASE, "postgres", PASSWORD));

  private Servers() {}

  static Object request(String method, String path, Map<String, ?> body) throws Exception {
    try (BlockingClient root =
        Client.builder().set("url", OPENBAO).set("token", "root").buildBlocking()) {
      return root.request(method, path, body).expose() instanceof Map<?, ?> response
          ? response.get("data")
          : null;
    }
  }

  static void write(String path, Map<String, ?> data) throws Exception {
    request("POST", "secret/data/" + path, Map.of("data", data));
  }

  /** Retries, because a new KVv2 mount rejects requests while it sets itself up. */
  static void writeToNewMount(String path, Map<String, ?> data) throws Exception {
    for (int attempt = 0; attempt < 100; attempt++) {
      try {
        request("POST", path, Map.of("data", data));
        return;
      } catch (BaokitException error) {
        Thread.sleep(100);
      }
    }
    request("POST", path, Map.of("data", data));
  }

  /**
   * Returns the properties of an AppRole login that works only once, and whose token is revoked on
   * close.
   */
  static String singleUseLogin(String name, String policy) throws Exception {
    request("POST", "sys/policies/acl/" + name, Map.of("policy", policy));
    String role = "auth/pools/role/" + name;
    request("POST", role, Map.of("token_policies", name, "role_id", name, "secret_id_num_uses", 1));
    Object secretId = ((Map<?, ?>) request("POST", role + "/secret-id", Map.of())).get("secret_id");
    return """
    baokit.url=%s
    baokit.auth-mount=pools
    baokit.role-id=%s
    baokit.secret-id=%s
    baokit.revoke-on-close=true
    """
        .formatted(OPENBAO, name, secretId);
  }

  static int countTokens() throws Exception {
    return ((List<?>) ((Map<?, ?>) request("LIST", "auth/token/accessors", null)).get("keys"))
        .size();
  }

  /** Creates a database role, and returns the properties of a pool that uses it. */
  static String pool(String role) throws Exception {
    request(
        "POST",
        "database/roles/" + role,
        Map.of(
            "db_name", "postgres",
            "default_ttl", "1h",
            "creation_statements",
                "CREATE ROLE \"{{name}}\" LOGIN PASSWORD '{{password}}' IN ROLE app",
            "revocation_statements", "DROP ROLE IF EXISTS \"{{name}}\""));
    return "spring.datasource.url=%s\nbaokit.datasource.credential=openbao+database://database/%s\n"
        .formatted(DATABASE, role);
  }

  /** Like {@link #pool}, with the guide's optional role, whose sessions start as {@code app}. */
  static String switchingPool(String role) throws Exception {
    String properties = pool(role);
    List<String> creation =
        List.of(
            "CREATE ROLE \"{{name}}\" LOGIN PASSWORD '{{password}}' IN ROLE app",
            "ALTER ROLE \"{{name}}\" SET ROLE app");
    List<String> revocation =
        List.of(
            "DO $$ BEGIN ALTER ROLE \"{{name}}\" NOLOGIN;"
                + " EXCEPTION WHEN undefined_object THEN NULL; END $$",
            "COMMIT",
            "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity"
                + " WHERE usename = '{{name}}'",
            "DROP ROLE IF EXISTS \"{{name}}\"");
    request(
        "POST",
        "database/roles/" + role,
        Map.of("creation_statements", creation, "revocation_statements", revocation));
    return properties;
  }

  /** Like {@link #pool}, with a static role whose user has the same name. */
  static String staticPool(String role) throws Exception {
    if (SQL.queryForList("SELECT 1 FROM pg_roles WHERE rolname = ?", role).isEmpty()) {
      SQL.execute("CREATE ROLE " + role + " LOGIN IN ROLE app");
      request(
          "POST",
          "database/static-roles/" + role,
          Map.of("db_name", "postgres", "username", role, "rotation_period", "24h"));
    }
    return """
    spring.datasource.url=%s
    baokit.datasource.credential=openbao+database://database/static-creds/%s
    """
        .formatted(DATABASE, role);
  }

  static List<String> users(String role) {
    // OpenBao shortens the role's name in the user's.
    String name = role.substring(0, Math.min(8, role.length()));
    return SQL.queryForList(
        "SELECT rolname FROM pg_roles WHERE rolname LIKE ?", String.class, "v-%-" + name + "-%");
  }
}

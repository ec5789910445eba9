package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;

import org.baokit.BlockingClient;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.AutoConfigurationPackage;
import org.springframework.boot.data.jpa.test.autoconfigure.DataJpaTest;
import org.springframework.boot.jdbc.test.autoconfigure.AutoConfigureTestDatabase;
import org.springframework.context.ApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.ContextConfiguration;
import org.springframework.test.context.TestPropertySource;

/** {@code @DataJpaTest}, with the properties of an application that uses the starter. */
class SliceTest {
  private static final String PROPERTIES =
      """
      spring.datasource.url=${TEST_DATABASE}
      baokit.datasource.credential=openbao+database://database/slice
      baokit.datasource.owner-role=app
      spring.flyway.locations=classpath:migrations
      spring.liquibase.enabled=false
      """;

  @AutoConfigurationPackage
  static class Application {}

  @BeforeAll
  static void createRole() throws Exception {
    Servers.pool("slice");
  }

  @AfterAll
  static void dropTables() {
    Servers.SQL.execute("DROP TABLE IF EXISTS migrated, flyway_schema_history");
  }

  @Nested
  @DataJpaTest
  @DirtiesContext
  @ContextConfiguration(classes = Application.class)
  @TestPropertySource(properties = {PROPERTIES, "baokit.url=${TEST_OPENBAO}", "baokit.token=root"})
  @AutoConfigureTestDatabase(replace = AutoConfigureTestDatabase.Replace.NONE)
  class Real {
    @Test
    void usesTheCredentialAndMigratesAsOwner(@Autowired JdbcTemplate sql) {
      assertThat(sql.queryForList("SELECT session_user", String.class))
          .isEqualTo(Servers.users("slice"));
      assertThat(
              sql.queryForList(
                  "SELECT tableowner FROM pg_tables WHERE tablename = 'migrated'", String.class))
          .containsExactly("app");
    }
  }

  @Nested
  @DataJpaTest
  @DirtiesContext
  @ContextConfiguration(classes = Application.class)
  @TestPropertySource(properties = {PROPERTIES, "spring.flyway.enabled=false"})
  class Embedded {
    @Test
    void needsNoOpenBao(@Autowired ApplicationContext context) {
      assertThat(context.getBeansOfType(BlockingClient.class)).isEmpty();
    }
  }
}

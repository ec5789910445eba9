package org.baokit.springtests;

import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import org.springframework.boot.data.jpa.test.autoconfigure.DataJpaTest;
import org.springframework.boot.flyway.autoconfigure.FlywayDataSource;
import org.springframework.boot.jdbc.autoconfigure.JdbcConnectionDetails;
import org.springframework.boot.jdbc.test.autoconfigure.AutoConfigureTestDatabase;

/** Version-independent names for types of Boot 4. */
interface Boot {
  interface ConnectionDetails extends JdbcConnectionDetails {}

  @Retention(RetentionPolicy.RUNTIME)
  @FlywayDataSource
  @interface ForFlyway {}

  @DataJpaTest
  abstract class EmbeddedSlice {}

  @DataJpaTest
  @AutoConfigureTestDatabase(replace = AutoConfigureTestDatabase.Replace.NONE)
  abstract class RealSlice {}
}

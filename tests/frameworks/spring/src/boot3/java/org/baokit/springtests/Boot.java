package org.baokit.springtests;

import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import org.springframework.boot.autoconfigure.flyway.FlywayDataSource;
import org.springframework.boot.autoconfigure.jdbc.JdbcConnectionDetails;
import org.springframework.boot.test.autoconfigure.jdbc.AutoConfigureTestDatabase;
import org.springframework.boot.test.autoconfigure.orm.jpa.DataJpaTest;

/** Version-independent names for types of Boot 3. */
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

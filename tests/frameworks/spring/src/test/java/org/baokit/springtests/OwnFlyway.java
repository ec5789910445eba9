package org.baokit.springtests;

import com.zaxxer.hikari.HikariConfig;
import javax.sql.DataSource;
import org.baokit.BlockingKept;
import org.baokit.KeptDataSource;
import org.flywaydb.core.Flyway;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Bean;

/** The guide's recipe for an application that defines its own Flyway bean. */
class OwnFlyway {
  @Bean(defaultCandidate = false)
  KeptDataSource ownerPool(BlockingKept user, @Value("${spring.datasource.url}") String url) {
    HikariConfig config = new HikariConfig();
    config.setJdbcUrl(url);
    config.setConnectionInitSql("SET ROLE app");
    config.setMinimumIdle(0);
    config.setIdleTimeout(10_000);
    return new KeptDataSource(config, user);
  }

  @Bean(initMethod = "migrate")
  Flyway flyway(@Qualifier("ownerPool") DataSource pool) {
    return Flyway.configure().dataSource(pool).locations("migrations").load();
  }
}

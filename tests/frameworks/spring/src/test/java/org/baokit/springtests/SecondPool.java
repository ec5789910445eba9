package org.baokit.springtests;

import com.zaxxer.hikari.HikariConfig;
import org.baokit.BlockingClient;
import org.baokit.BlockingKept;
import org.baokit.KeptDataSource;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.flyway.autoconfigure.FlywayDataSource;
import org.springframework.context.annotation.Bean;

/** The guide's second pool. */
class SecondPool {
  @FlywayDataSource
  @Bean(defaultCandidate = false)
  @ConfigurationProperties("migrations")
  KeptDataSource migrationPool(@Qualifier("migrationUser") BlockingKept user) {
    return new KeptDataSource(new HikariConfig(), user);
  }

  @Bean(defaultCandidate = false)
  BlockingKept migrationUser(BlockingClient client) throws Exception {
    return client.keep("openbao+database://database/migrations");
  }
}

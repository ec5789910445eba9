package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;

import jakarta.persistence.Column;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.Id;
import jakarta.persistence.Lob;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.baokit.BlockingKept;
import org.flywaydb.core.Flyway;
import org.hibernate.Length;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.orm.jpa.persistenceunit.PersistenceManagedTypes;

/** Tools that make the temporary user own objects: naively, by a recipe, and with SET ROLE. */
class OwnershipTest extends ApplicationFixture {
  private static final String WARNING = "USER_OWNS_OBJECTS";
  private static final String GENERATE = "spring.jpa.generate-ddl=true\n";
  private static final String WITH_LOB = "entity=" + Scan.class.getName() + "\n";
  static final String WITHOUT_LOB = "entity=" + Photo.class.getName() + "\n";

  @Entity(name = "scan")
  static class Scan {
    @Id long id = 1;
    @Lob byte[] content = {1};
  }

  @Entity(name = "photo")
  static class Photo {
    @Id long id = 1;

    @Column(length = Length.LONG32)
    byte[] content = {1};
  }

  @EnableAutoConfiguration
  static class Jpa {
    @Bean
    PersistenceManagedTypes entities(@Value("${entity}") String entity) {
      return PersistenceManagedTypes.of(entity);
    }
  }

  static class NaiveFlyway {
    @Bean(initMethod = "migrate")
    Flyway flyway(DataSource pool) {
      return Flyway.configure().dataSource(pool).locations("migrations").load();
    }
  }

  @AfterEach
  void dropObjects() {
    Servers.SQL.execute("DROP TABLE IF EXISTS migrated, flyway_schema_history, scan, photo");
    Servers.SQL.execute("SELECT lo_unlink(oid) FROM pg_largeobject_metadata");
  }

  @Test
  void ownFlywayBeanWarns() throws Exception {
    start(ROOT + Servers.pool("flynaive"), Full.class, NaiveFlyway.class);
    awaitWarning();
  }

  @Test
  void ownFlywayBeanWorksOnASecondPool() throws Exception {
    var context = start(ROOT + Servers.pool("flyowner"), Full.class, OwnFlyway.class);
    survivesTwoReplacements(context, "flyowner", OwnershipTest::readMigrated);
  }

  @Test
  void ownFlywayBeanWorksWithTheSwitchingRole() throws Exception {
    var context = start(ROOT + Servers.switchingPool("flyown"), Full.class, NaiveFlyway.class);
    survivesTwoReplacements(context, "flyown", OwnershipTest::readMigrated);
  }

  @Test
  void bootsFlywayNeedsNoOwnerRoleWithTheSwitchingRole() throws Exception {
    String flyway = "spring.flyway.enabled=true\nspring.flyway.locations=classpath:migrations";
    var context = start(ROOT + Servers.switchingPool("flyboot") + flyway, Full.class);
    survivesTwoReplacements(context, "flyboot", OwnershipTest::readMigrated);
  }

  @Test
  void lobWarns() throws Exception {
    Servers.SQL.execute("CREATE TABLE scan (id bigint, content oid); GRANT ALL ON scan TO app");
    save(start(ROOT + Servers.pool("lobnaive") + WITH_LOB, Jpa.class), new Scan());
    awaitWarning();
  }

  @Test
  void generateDdlWorksInASeparateRunAndByteaReplacesLob() throws Exception {
    String properties = ROOT + Servers.pool("recipes") + WITHOUT_LOB;
    String asOwner = "spring.datasource.hikari.connection-init-sql=SET ROLE app\n";
    start(properties + GENERATE + asOwner, Jpa.class).close();
    var context = start(properties, Jpa.class);
    save(context, new Photo());
    survivesTwoReplacements(
        context,
        "recipes",
        it -> transact(it, store -> assertThat(store.find(Photo.class, 1L).content).hasSize(1)));
  }

  @Test
  void generateDdlAndLobWorkWithTheSwitchingRole() throws Exception {
    String update = "spring.jpa.hibernate.ddl-auto=update\n";
    var context =
        start(ROOT + Servers.switchingPool("switched") + GENERATE + update + WITH_LOB, Jpa.class);
    save(context, new Scan());
    survivesTwoReplacements(
        context,
        "switched",
        it -> transact(it, store -> assertThat(store.find(Scan.class, 1L).content).hasSize(1)));
  }

  private void awaitWarning() throws InterruptedException {
    for (int attempt = 0; attempt < 1500 && !log().contains(WARNING); attempt++) {
      Thread.sleep(100);
    }
    assertThat(log()).contains(WARNING, "REASSIGN OWNED");
  }

  private void survivesTwoReplacements(
      ConfigurableApplicationContext context,
      String role,
      Consumer<ConfigurableApplicationContext> read)
      throws Exception {
    JdbcTemplate sql = context.getBean(JdbcTemplate.class);
    for (int replacement = 0; replacement < 2; replacement++) {
      // A credential that is younger than a second isn't replaced.
      Thread.sleep(1100);
      String user =
          context.getBean(BlockingKept.class).refresh().getValue().exposeField("username");
      assertThat(sql.queryForObject("SELECT session_user", String.class)).isEqualTo(user);
      read.accept(context);
    }
    context.close();
    assertThat(Servers.users(role)).isEmpty();
    assertThat(log()).doesNotContain(WARNING, "temporary user");
  }

  private static void readMigrated(ConfigurableApplicationContext context) {
    assertThat(context.getBean(JdbcTemplate.class).queryForList("TABLE migrated")).hasSize(1);
  }

  private static void save(ConfigurableApplicationContext context, Object entity) {
    transact(context, store -> store.persist(entity));
  }

  private static void transact(
      ConfigurableApplicationContext context, Consumer<EntityManager> work) {
    try (EntityManager store = context.getBean(EntityManagerFactory.class).createEntityManager()) {
      store.getTransaction().begin();
      work.accept(store);
      store.getTransaction().commit();
    }
  }
}

package org.baokit.spring;

import com.zaxxer.hikari.util.DriverDataSource;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.regex.Pattern;
import javax.sql.DataSource;
import org.baokit.BaokitException;
import org.baokit.KeptDataSource;
import org.baokit.SecretValue;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.jdbc.CannotGetJdbcConnectionException;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.SimpleDriverDataSource;

/**
 * Opens connections that have switched to the tables' owner.
 *
 * <p>They aren't pooled, because such a session keeps its privileges after its user is revoked.
 */
final class OwnerDataSource extends DelegatingDataSource {
  private final KeptDataSource pool;
  private final String role;

  OwnerDataSource(Target target, String role) {
    super(target.driver());
    this.pool = target.pool;
    this.role = role;
  }

  @Override
  public Connection getConnection() throws SQLException {
    try (SecretValue login = pool.credential().current().getValue()) {
      return getConnection(login.exposeField("username"), login.exposeField("password"));
    } catch (BaokitException error) {
      throw new SQLException("no valid database credential: " + error.getMessage(), error);
    }
  }

  @Override
  public Connection getConnection(String username, String password) throws SQLException {
    Connection connection = super.getConnection(username, password);
    try (Statement statement = connection.createStatement()) {
      // Flyway must see the same schema as the application.
      if (pool.getSchema() != null) {
        connection.setSchema(pool.getSchema());
      }
      if (pool.getConnectionInitSql() != null) {
        statement.execute(pool.getConnectionInitSql());
      }
    } catch (SQLException error) {
      connection.close();
      throw error;
    }
    if (role.equals(OwnerRole.NONE)) {
      return connection;
    }
    try (PreparedStatement statement =
        connection.prepareStatement("SELECT set_config('role', ?, false)")) {
      statement.setString(1, role);
      statement.execute();
      return connection;
    } catch (SQLException error) {
      connection.close();
      throw new SQLException(
          "could not switch to "
              + ClientSettings.OWNER_ROLE
              + ": "
              + error.getMessage()
              + "; make the user a member of that role",
          error.getSQLState(),
          error);
    }
  }

  /** The pool whose credential and settings a tool uses, and the URL that it connects to. */
  record Target(KeptDataSource pool, String url) {
    // It is matched against the handle's toString(), which has the URI and then a parenthesis.
    private static final Pattern LEASED =
        Pattern.compile("(?i:\\+(database|lease))://(?!.+/static-creds/[^/]+$)");
    private static final Pattern LOGIN_IN_URL =
        Pattern.compile("[?&;]user=", Pattern.CASE_INSENSITIVE);

    /** Returns null if the tool doesn't log in with a kept credential. */
    static Target find(DataSource chosen, BeanFactory beans) {
      // Boot creates this for a property such as spring.flyway.url, if the tool has no user.
      if (chosen instanceof SimpleDriverDataSource plain && plain.getUsername() == null) {
        KeptDataSource pool = unwrap(beans.getBeanProvider(DataSource.class).getIfUnique());
        return pool == null ? null : new Target(pool, plain.getUrl());
      }
      return of(chosen);
    }

    /** Returns null unless {@code source} is a pool with a kept credential, or wraps one. */
    static Target of(DataSource source) {
      KeptDataSource pool = unwrap(source);
      return pool == null ? null : new Target(pool, pool.getJdbcUrl());
    }

    /** Returns true if the URL names a user, which overrides the credential. */
    boolean hasLoginInUrl() {
      return url != null && LOGIN_IN_URL.matcher(url).find();
    }

    /** Returns false for a static role or a KVv2 secret, whose user is permanent. */
    boolean isLeased() {
      // A handle shows its URI only in its description, and a second pool has no property for it.
      return LEASED.matcher(pool.credential().toString()).find();
    }

    boolean isPostgres() {
      try (Connection connection = pool.getConnection()) {
        return "PostgreSQL".equals(connection.getMetaData().getDatabaseProductName());
      } catch (SQLException error) {
        throw new CannotGetJdbcConnectionException("could not identify the pool's database", error);
      }
    }

    /** Returns true if the pool's sessions start as another role, which owns what they create. */
    boolean hasSwitchedRole() {
      try {
        return pool.hasSwitchedRole();
      } catch (SQLException error) {
        throw new CannotGetJdbcConnectionException("could not query the pool's role", error);
      }
    }

    private static KeptDataSource unwrap(DataSource source) {
      try {
        // Tracing libraries wrap the bean.
        boolean isKept = source != null && source.isWrapperFor(KeptDataSource.class);
        return isKept ? source.unwrap(KeptDataSource.class) : null;
      } catch (SQLException error) {
        return null;
      }
    }

    private DataSource driver() {
      if (url == null) {
        throw new StartupException(
            ClientSettings.OWNER_ROLE + " needs its own connections, but the pool has no jdbcUrl",
            "set the pool's jdbcUrl");
      }
      return new DriverDataSource(
          url, pool.getDriverClassName(), pool.getDataSourceProperties(), null, null);
    }
  }
}

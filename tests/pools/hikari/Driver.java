// The HikariCP driver. See ../README.md.

import com.zaxxer.hikari.HikariConfig;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.SQLTransientConnectionException;
import java.sql.Statement;
import java.util.Scanner;
import org.baokit.BlockingClient;
import org.baokit.BlockingKept;
import org.baokit.KeptDataSource;

class Driver {
    // It has no rows if the pool ignored the property.
    private static final String POSTGRES_QUERY =
        "SELECT session_user::text FROM items WHERE current_setting('application_name') = 'driver'";
    private static final String QUERY = System.getenv().getOrDefault("POOL_QUERY", POSTGRES_QUERY);

    public static void main(String[] arguments) throws Exception {
        String postgres = "jdbc:postgresql://%s:%s/%s"
            .formatted(System.getenv("PGHOST"), System.getenv("PGPORT"), System.getenv("PGDATABASE"));
        String url = System.getenv().getOrDefault("POOL_URL", postgres);
        // Like Spring's binding, this applies the settings after the constructor.
        try (BlockingClient client = BlockingClient.fromEnv();
            BlockingKept kept = client.keep(System.getenv("POOL_URI"));
            KeptDataSource pool = new KeptDataSource(new HikariConfig(), kept)) {
            pool.setJdbcUrl(url);
            serve(pool);
        }
    }

    private static void serve(KeptDataSource pool) throws Exception {
        pool.addDataSourceProperty("ApplicationName", "driver");
        pool.setConnectionTimeout(1000 * Long.parseLong(System.getenv("POOL_TIMEOUT")));
        pool.setMaximumPoolSize(4);
        Scanner input = new Scanner(System.in);
        while (input.hasNextLine()) {
            System.out.println(respond(pool, input.nextLine()));
        }
    }

    private static String respond(KeptDataSource pool, String command) {
        try (Connection first = pool.getConnection(); Connection second = pool.getConnection()) {
            if (command.equals("insert")) {
                first.createStatement().execute("INSERT INTO items VALUES (2)");
            }
            String response = "ok " + user(first) + " " + user(second);
            if (command.equals("reconnect")) {
                pool.getHikariPoolMXBean().softEvictConnections();
            }
            return response;
        } catch (SQLException error) {
            return (error instanceof SQLTransientConnectionException ? "error pool " : "error ") + error.toString().replace('\n', ' ');
        }
    }

    private static String user(Connection connection) throws SQLException {
        try (Statement statement = connection.createStatement();
            ResultSet rows = statement.executeQuery(QUERY)) {
            rows.next();
            return rows.getString(1);
        }
    }
}

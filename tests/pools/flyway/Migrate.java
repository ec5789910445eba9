// The guide's recipe for Flyway. Its argument is the folder of the migrations.

import org.baokit.BlockingClient;
import org.baokit.BlockingKept;
import org.baokit.SecretValue;
import org.flywaydb.core.Flyway;

class Migrate {
    public static void main(String[] arguments) throws Exception {
        String url = "jdbc:postgresql://%s:%s/%s"
            .formatted(System.getenv("PGHOST"), System.getenv("PGPORT"), System.getenv("PGDATABASE"));
        try (BlockingClient client = BlockingClient.fromEnv();
            BlockingKept kept = client.keep(System.getenv("POOL_URI"));
            SecretValue login = kept.current().getValue()) {
            Flyway.configure()
                .dataSource(url + "?options=-c%20role=app", login.exposeField("username"), login.exposeField("password"))
                .locations("filesystem:" + arguments[0])
                .load()
                .migrate();
        }
    }
}

import java.time.Duration;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.transaction.support.TransactionTemplate;
import regent.Circuit;
import regent.Regent;

/** Writes through the circuit "orders" in Spring transactions. A rollback undoes the write. */
public class SpringExample {
  public static void main(String[] args) throws InterruptedException {
    var database = new DriverManagerDataSource("jdbc:h2:mem:shop;DB_CLOSE_DELAY=-1");
    var jdbc = new JdbcTemplate(database);
    var transaction = new TransactionTemplate(new DataSourceTransactionManager(database));
    jdbc.execute("create table orders (id varchar)");
    Circuit orders = Regent.circuit("orders");
    orders.ready(Duration.ofSeconds(60)); // Optional: a first call waits only for 1 s.

    for (String id : args) {
      try {
        transaction.executeWithoutResult(status -> {
          orders.run(() -> jdbc.update("insert into orders values (?)", insert -> {
            // The function is not interrupted, so it passes its deadline on. 0 would mean none.
            insert.setQueryTimeout(Regent.remaining().map(left -> (int) left.toSeconds() + 1).orElse(0));
            insert.setString(1, id);
          }));
          if (id.startsWith("unpaid")) {
            throw new IllegalStateException("the payment was declined");
          }
        });
      } catch (IllegalStateException declined) {
        System.out.println("rolled back " + id);
      }
    }
    System.out.println("stored " + jdbc.queryForList("select id from orders", String.class));
    System.out.println("settings " + orders.settings().keySet());
  }
}

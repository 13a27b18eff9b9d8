import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.fence.Access;
import dev.holdfast.fence.SqlFence;
import dev.holdfast.fence.StaleTokenException;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Scanner;

/**
 * Locks an account in PostgreSQL, and fences every access to it. Each line of input is an amount to deposit, and 0
 * reads the balance. See docs/guides/fencing.md.
 */
public final class Account {
  private static final String RESOURCE = "accounts/7";
  private static final SqlFence FENCE = new SqlFence();

  private Account() {}

  public static void main(String[] args) throws SQLException {
    // The first call includes loading the network classes, which is slow on a busy machine.
    var builder = Holdfast.builder().ttl(Duration.ofSeconds(5)).callTimeout(Duration.ofMinutes(1));
    for (String url : System.getenv().getOrDefault("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")) {
      builder.endpoint(url);
    }
    try (Connection db = DriverManager.getConnection("jdbc:" + System.getenv("DATABASE_URL"));
        HoldfastClient client = builder.build()) {
      FENCE.createTable(db);
      db.setAutoCommit(false);
      Handle handle = client.lock(RESOURCE).acquire();
      System.out.println("token " + handle.token());
      for (Scanner input = new Scanner(System.in); input.hasNext();) {
        try {
          System.out.println("balance " + transact(db, handle.token(), input.nextInt()));
        } catch (StaleTokenException e) {
          System.out.println("rejected: stale token");
        }
      }
    }
  }

  /** Checks the token and accesses the account in one transaction. */
  private static int transact(Connection db, long token, int amount) throws SQLException {
    try (var update = db.prepareStatement("UPDATE accounts SET balance = balance + ? WHERE id = 7");
        var select = db.prepareStatement("SELECT balance FROM accounts WHERE id = 7")) {
      FENCE.check(db, RESOURCE, token, amount == 0 ? Access.READ : Access.WRITE);
      if (amount != 0) {
        update.setInt(1, amount);
        update.executeUpdate();
      }
      var row = select.executeQuery();
      row.next();
      int balance = row.getInt(1);
      db.commit();
      return balance;
    } catch (SQLException | RuntimeException e) {
      db.rollback();
      throw e;
    }
  }
}

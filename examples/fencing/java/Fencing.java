import dev.holdfast.AcquireOptions;
import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.fence.Access;
import dev.holdfast.fence.SqlFence;
import dev.holdfast.fence.StaleTokenException;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;

/**
 * Protects SQL writes with fencing tokens. A worker pauses until its lock has passed to another worker, and the
 * database rejects its late write.
 *
 * <p>Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Requires the SQLite JDBC driver.
 */
public final class Fencing {
  private static final String[] ENDPOINTS =
      System.getenv().getOrDefault("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",");
  private static final String RESOURCE = "accounts/7";
  private static final SqlFence FENCE = new SqlFence();

  private Fencing() {}

  public static void main(String[] args) throws SQLException {
    try (Connection db = openDatabase();
        HoldfastClient workerA = Holdfast.connect(ENDPOINTS);
        HoldfastClient workerB = Holdfast.connect(ENDPOINTS)) {
      // A short lease simulates a pause that outlasts the session.
      Handle paused = workerA.lock(RESOURCE)
          .acquire(AcquireOptions.defaults().lease(Duration.ofMillis(300)));
      System.out.println("worker A acquired the lock and paused");

      try (Handle handle = workerB.lock(RESOURCE).acquire()) {
        deposit(db, handle.token(), 100);
        System.out.println("worker B acquired the lock and deposited 100");

        // Worker A resumes in the middle of a write, too late to call check(). Only the token check can
        // stop it.
        try {
          deposit(db, paused.token(), 999);
        } catch (StaleTokenException e) {
          System.out.println("worker A's deposit of 999 was rejected: stale token");
        }
      }
      System.out.println("balance: " + balance(db));
    }
  }

  /** Checks the token and writes in one transaction. */
  private static void deposit(Connection db, long token, int amount) throws SQLException {
    try {
      FENCE.check(db, RESOURCE, token, Access.WRITE);
      try (PreparedStatement s =
          db.prepareStatement("UPDATE accounts SET balance = balance + ? WHERE id = 7")) {
        s.setInt(1, amount);
        s.executeUpdate();
      }
      db.commit();
    } catch (SQLException | RuntimeException e) {
      db.rollback();
      throw e;
    }
  }

  private static int balance(Connection db) throws SQLException {
    try (Statement s = db.createStatement();
        ResultSet row = s.executeQuery("SELECT balance FROM accounts WHERE id = 7")) {
      return row.getInt(1);
    }
  }

  private static Connection openDatabase() throws SQLException {
    Connection db = DriverManager.getConnection("jdbc:sqlite::memory:");
    db.setAutoCommit(false);
    FENCE.createTable(db);
    try (Statement s = db.createStatement()) {
      s.execute("CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL)");
      s.execute("INSERT INTO accounts VALUES (7, 0)");
    }
    db.commit();
    return db;
  }
}

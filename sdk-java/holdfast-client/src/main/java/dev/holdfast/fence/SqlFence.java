package dev.holdfast.fence;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.sql.Statement;

/**
 * Checks fencing tokens in the database that holds the protected data. Call {@link #check} and then write in the
 * same transaction, which makes the two atomic. The SQL is written for SQLite and PostgreSQL. Thread-safe.
 */
public final class SqlFence {
  private final String table;

  /** Creates a fence that uses the table {@code holdfast_fence}. */
  public SqlFence() {
    this("holdfast_fence");
  }

  /**
   * Creates a fence that uses the given table.
   *
   * @param table the table name, which must not come from untrusted input
   */
  public SqlFence(String table) {
    if (!table.matches("[A-Za-z_][A-Za-z0-9_.]*")) {
      throw new IllegalArgumentException("\"" + table + "\" is not a valid table name");
    }
    this.table = table;
  }

  /** {@return the SQL statement that creates the table if it does not exist} */
  public String schema() {
    return "CREATE TABLE IF NOT EXISTS " + table
        + " (resource TEXT PRIMARY KEY, seen BIGINT NOT NULL, written BIGINT NOT NULL)";
  }

  /**
   * Creates the table if it does not exist.
   *
   * @param db a connection
   * @throws SQLException on a database error
   */
  public void createTable(Connection db) throws SQLException {
    try (Statement s = db.createStatement()) {
      s.execute(schema());
    }
  }

  /**
   * Checks and records a token in the connection's current transaction.
   *
   * @param db the connection that will perform the access
   * @param resource the resource name
   * @param token the caller's fencing token
   * @param access the kind of access
   * @throws StaleTokenException if the token is stale; the caller must roll back
   * @throws SQLException on a database error
   * @throws IllegalStateException if auto-commit is enabled
   */
  public void check(Connection db, String resource, long token, Access access)
      throws SQLException {
    if (db.getAutoCommit()) {
      throw new IllegalStateException(
          "the check and the write must be one transaction: setAutoCommit(false)");
    }
    if (token > 0) {
      try (PreparedStatement s = db.prepareStatement(statement(access))) {
        s.setString(1, resource);
        s.setLong(2, token);
        s.setLong(3, access == Access.WRITE ? token : 0);
        if (s.executeUpdate() != 0) {
          return;
        }
      }
    }
    throw new StaleTokenException(resource, token);
  }

  /** Returns an upsert that implements {@link Mark#admit}. It changes no row if the token is stale. */
  private String statement(Access access) {
    String insert = "INSERT INTO " + table + " (resource, seen, written) VALUES (?, ?, ?) "
        + "ON CONFLICT (resource) DO UPDATE SET ";
    return switch (access) {
      case WRITE -> insert + "seen = excluded.seen, written = excluded.written WHERE " + table
          + ".seen <= excluded.seen";
      case READ -> insert + "seen = CASE WHEN " + table + ".seen < excluded.seen THEN excluded.seen "
          + "ELSE " + table + ".seen END WHERE " + table + ".written <= excluded.seen";
    };
  }
}

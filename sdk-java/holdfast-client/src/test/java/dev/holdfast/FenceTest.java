package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.holdfast.fence.Access;
import dev.holdfast.fence.CompareAndSet;
import dev.holdfast.fence.Guard;
import dev.holdfast.fence.Mark;
import dev.holdfast.fence.SqlFence;
import dev.holdfast.fence.StaleTokenException;
import dev.holdfast.fence.TokenHeader;
import java.sql.Connection;
import java.sql.DriverManager;
import java.util.HashMap;
import java.util.Map;
import java.util.OptionalLong;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** Tests each fencing helper against the rule in HF-6.4. */
class FenceTest {
  private interface Checker {
    void check(long token, Access access) throws Exception;
  }

  private static void assertFencingRule(Checker c) throws Exception {
    c.check(5, Access.WRITE);
    c.check(5, Access.WRITE);
    assertStale(() -> c.check(4, Access.WRITE));
    assertStale(() -> c.check(4, Access.READ));
    c.check(7, Access.READ);
    assertStale(() -> c.check(6, Access.WRITE));
    c.check(6, Access.READ);
    c.check(7, Access.WRITE);
    assertStale(() -> c.check(6, Access.READ));
    assertStale(() -> c.check(0, Access.READ));
    assertStale(() -> c.check(-1, Access.WRITE));
  }

  private static void assertStale(Executable check) {
    assertThrows(StaleTokenException.class, check);
  }

  @Test
  void inMemory() throws Exception {
    Guard guard = new Guard();
    assertFencingRule((token, access) -> guard.check("r", token, access));
    guard.check("another", 1, Access.WRITE);
  }

  /** HF-11.4: a connection in autocommit mode is refused. */
  @Test
  void inSqlite() throws Exception {
    SqlFence fence = new SqlFence("marks");
    try (Connection db = DriverManager.getConnection("jdbc:sqlite::memory:")) {
      fence.createTable(db);
      assertThrows(IllegalStateException.class, () -> fence.check(db, "r", 1, Access.WRITE));
      db.setAutoCommit(false);
      assertFencingRule((token, access) -> {
        try {
          fence.check(db, "r", token, access);
          db.commit();
        } catch (StaleTokenException e) {
          db.rollback();
          throw e;
        }
      });
    }
    assertThrows(IllegalArgumentException.class, () -> new SqlFence("a; DROP TABLE b"));
  }

  @Test
  void byCompareAndSet() throws Exception {
    Map<String, CompareAndSet.Versioned<Integer>> values = new HashMap<>();
    CompareAndSet.Store<Integer> store = new CompareAndSet.Store<>() {
      private int conflicts = 3;

      @Override
      public CompareAndSet.Versioned<Integer> get(String key) {
        return values.getOrDefault(key, new CompareAndSet.Versioned<>("", 0));
      }

      @Override
      public boolean put(String key, String text, Integer version) {
        if (conflicts-- > 0 || !get(key).version().equals(version)) {
          return false;
        }
        values.put(key, new CompareAndSet.Versioned<>(text, version + 1));
        return true;
      }
    };
    assertFencingRule((token, access) -> CompareAndSet.check(store, "k", token, access));
    assertEquals("7 7", values.get("k").text());
  }

  @Test
  void markRoundTripsAsText() {
    Mark mark = new Mark(9, 7);
    assertEquals(mark, Mark.parse(mark.toString()));
    assertEquals(Mark.NONE, Mark.parse(""));
    for (String bad : new String[] {"x", "1", "1  2", "1 2 3", "-1 2"}) {
      assertThrows(IllegalArgumentException.class, () -> Mark.parse(bad));
    }
  }

  @Test
  void header() {
    assertEquals(OptionalLong.of(42), TokenHeader.parse(TokenHeader.format(42)));
    for (String bad : new String[] {null, "", "0", "-1", "1.5", "9999999999999999999"}) {
      assertEquals(OptionalLong.empty(), TokenHeader.parse(bad));
    }
  }
}

package dev.holdfast;

import java.util.List;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.logging.StreamHandler;

/** Records the client's log until it is closed. */
final class Warnings extends StreamHandler implements AutoCloseable {
  private final Logger logger = Logger.getLogger("dev.holdfast");
  private final List<String> messages = new CopyOnWriteArrayList<>();

  Warnings() {
    logger.addHandler(this);
  }

  @Override
  public void publish(LogRecord r) {
    messages.add(r.getMessage());
  }

  /** Returns the warning that the handle of a lock was collected, if it has been logged. */
  Optional<String> ofCollected(String name) {
    return messages.stream().filter(message -> message.startsWith("the handle of " + name + ",")).findAny();
  }

  @Override
  public void close() {
    logger.removeHandler(this);
  }
}

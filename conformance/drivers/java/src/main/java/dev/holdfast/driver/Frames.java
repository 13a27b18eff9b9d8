package dev.holdfast.driver;

import java.io.DataInputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.util.concurrent.locks.ReentrantLock;

/** Reads frames from stdin and writes them to stdout. Any thread may write. */
final class Frames {
  private final DataInputStream stdin = new DataInputStream(System.in);
  private final OutputStream stdout = System.out;
  private final ReentrantLock writing = new ReentrantLock();

  /** Returns the next message, or null once stdin has closed. */
  byte[] read() throws IOException {
    try {
      return stdin.readNBytes(stdin.readInt());
    } catch (EOFException e) {
      return null;
    }
  }

  void write(byte[] message) {
    ByteBuffer frame = ByteBuffer.allocate(4 + message.length).putInt(message.length).put(message);
    writing.lock();
    try {
      stdout.write(frame.array());
      stdout.flush();
    } catch (IOException e) {
      Runtime.getRuntime().halt(1); // the runner has exited
    } finally {
      writing.unlock();
    }
  }
}

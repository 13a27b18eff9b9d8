package dev.holdfast.bench;

import java.time.Duration;
import java.util.List;
import java.util.stream.IntStream;

/** One line of input. {@code children} has as many names below {@code name} as the request's size. */
record Request(String operation, Duration window, String name, List<String> children) {
  static final int PERMITS = 1000;

  static Request parse(String line) {
    String[] fields = line.split(" ");
    List<String> children = IntStream.range(0, Integer.parseInt(fields[1])).mapToObj(i -> fields[3] + "/" + i).toList();
    return new Request(fields[0], Duration.ofMillis(Long.parseLong(fields[2])), fields[3], children);
  }

  int size() {
    return children.size();
  }
}

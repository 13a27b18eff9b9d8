/**
 * Runs a real Holdfast server for application tests.
 *
 * <pre>{@code
 * class OrdersTest {
 *   static final Server SERVER = Server.start(); // stops when the JVM exits
 *   static final HoldfastClient CLIENT = Holdfast.connect(SERVER.url());
 * }
 * }</pre>
 *
 * <p>The {@code holdfast} executable is required. If each test uses its own lock names or namespace,
 * and none advances time, all tests can share one server. {@code dev.holdfast.testing.junit} starts one for each test.
 */
package dev.holdfast.testing;

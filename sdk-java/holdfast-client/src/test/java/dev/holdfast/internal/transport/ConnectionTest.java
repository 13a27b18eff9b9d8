package dev.holdfast.internal.transport;

import static dev.holdfast.TestServer.HANG_LIMIT;
import static dev.holdfast.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.TestServer;
import dev.holdfast.internal.api.ClientImpl;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import dev.holdfast.internal.session.Fakes;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests how the client opens, replaces and closes real connections. */
@Tag("e2e")
class ConnectionTest {
  private final List<ClientImpl> clients = new ArrayList<>();
  private FakeNode one;

  @BeforeEach
  void start() throws IOException {
    one = new SocketNode().on(Method.GET_LOCK, r -> GetLockResponse.getDefaultInstance());
  }

  @AfterEach
  void stop() {
    clients.forEach(ClientImpl::close);
    one.close();
  }

  /** Returns options with the real clock, but without attempt timeouts. */
  private static Config config(String endpoint) {
    Config config = TestServer.config(endpoint);
    config.clock = System::nanoTime;
    return config;
  }

  private ClientImpl client(Config config) {
    ClientImpl c = new ClientImpl(config);
    clients.add(c);
    return c;
  }

  /** Makes one attempt on a specific node, bypassing its breaker. */
  private static Failure attemptAt(Transport transport, FakeNode node) throws InterruptedException {
    BlockingQueue<Optional<Failure>> ended = new LinkedBlockingQueue<>();
    transport.attemptAt(transport.node(Endpoint.parse(node.url())), CallKind.READ, Method.GET_LOCK,
        GetLockRequest.getDefaultInstance(),
        (response, failure) -> ended.add(Optional.ofNullable(failure)));
    return ended.take().orElse(null);
  }

  @Test
  void connectionErrorNamesEndpointAndCause() throws Exception {
    one.close();
    Failure failure = attemptAt(client(config(one.url())).core().router.seed, one);
    String message = failure.error().getMessage();
    assertTrue(message.startsWith(one.url() + ": ") && message.endsWith("Connection refused"), message);
    assertFalse(failure.mayHaveTakenEffect());
  }

  @Test
  void reconnectsPromptlyAfterRestart() throws Exception {
    ClientImpl c = client(config(one.url()));
    c.getLock("x");
    one.close();
    for (int i = 0; i < 4; i++) {
      assertTrue(attemptAt(c.core().router.seed, one).networkError());
    }
    one.restart();
    assertEquals(0, c.getLock("x").holdersTotal());
  }

  /** Neither the redial backoff nor gRPC's own backoff may delay the reconnection. */
  @Test
  void reconnectsPromptlyAfterLongOutage() throws Exception {
    Fakes.VirtualTime time = new Fakes.VirtualTime();
    Config config = config(one.url());
    config.clock = time;
    Transport transport = client(config).core().router.seed;
    one.close();
    for (int second = 0; second < 6; second++) {
      assertTrue(attemptAt(transport, one).networkError());
      time.advance(Fakes.SECOND);
    }
    eventually("gRPC has noted the failure", transport.node(Endpoint.parse(one.url()))::failing);
    one.restart();
    assertNull(attemptAt(transport, one)); // at 6 s, between the redials at 3 s and 7 s
  }

  /** Closing a channel runs call callbacks inline, and those lock other nodes. */
  @Test
  void noNodeIsLockedWhileItsConnectionsClose() throws Exception {
    try (ServerSocket mute = new ServerSocket(0, 2, InetAddress.getLoopbackAddress())) {
      Config config = config("127.0.0.1:" + mute.getLocalPort());
      Transport transport = client(config).core().router.seed;
      Node node = transport.pick(true, false).node();
      for (Runnable end : List.<Runnable>of(() -> node.onFailure(false, config.clock.now()), node::close)) {
        CompletableFuture<Boolean> free = new CompletableFuture<>();
        transport.attemptAt(node, CallKind.READ, Method.GET_LOCK, GetLockRequest.getDefaultInstance(),
            (response, failure) -> free.complete(CompletableFuture.supplyAsync(() -> !node.failing())
                .completeOnTimeout(false, HANG_LIMIT.toSeconds(), TimeUnit.SECONDS).join()));
        end.run();
        assertTrue(free.get());
      }
    }
  }

  /** HF-2.9. */
  @Test
  void sendTimeExcludesConnectionSetup() throws Exception {
    long delay = TimeUnit.SECONDS.toNanos(1);
    try (ServerSocket proxy = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
      Config config = config("127.0.0.1:" + proxy.getLocalPort());
      Thread slow = new Thread(() -> forward(proxy, delay));
      slow.setDaemon(true);
      slow.start();
      BlockingQueue<RpcClient.Response<GetLockResponse>> responses = new LinkedBlockingQueue<>();
      long started = config.clock.now();
      client(config).core().router.seed.attempt(CallKind.READ, Method.GET_LOCK,
          GetLockRequest.getDefaultInstance(), (response, failure) -> responses.add(response));
      assertTrue(responses.take().sentAt() - started >= delay);
    }
  }

  /** Accepts one connection and starts proxying it after a delay. */
  private void forward(ServerSocket proxy, long delay) {
    try {
      Socket from = proxy.accept();
      TimeUnit.NANOSECONDS.sleep(delay);
      URI url = URI.create(one.url());
      Socket to = new Socket(url.getHost(), url.getPort());
      Thread back = new Thread(() -> copy(to, from));
      back.setDaemon(true);
      back.start();
      copy(from, to);
    } catch (IOException | InterruptedException e) {
      throw new IllegalStateException(e);
    }
  }

  private static void copy(Socket from, Socket to) {
    try (from; to) {
      from.getInputStream().transferTo(to.getOutputStream());
    } catch (IOException e) {
      return; // one side has closed
    }
  }
}

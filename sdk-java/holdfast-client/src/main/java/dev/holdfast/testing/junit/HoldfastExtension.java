package dev.holdfast.testing.junit;

import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.testing.Link;
import dev.holdfast.testing.Server;
import java.util.Objects;
import java.util.Set;
import java.util.function.Supplier;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;

/**
 * Provides parameters of the types {@link Server}, {@link Link} and {@link HoldfastClient}. The client reaches the
 * server through the link.
 *
 * <pre><code>
 * &#64;ExtendWith(HoldfastExtension.class)
 * class ReportTest {
 *   &#64;Test
 *   void skipsBusyReport(Server server, HoldfastClient client) {
 *     server.hold("report");
 *     assertTrue(client.lock("report").tryAcquire().isEmpty());
 *   }
 * }
 * </code></pre>
 *
 * <p>Each test that has such a parameter gets a new server, which its {@code BeforeEach} and {@code AfterEach} methods
 * share. If a {@code BeforeAll} method or a constructor has one, all tests of the class share its server instead.
 */
@SuppressWarnings("exports") // Requiring JUnit transitively would make every application's module need it.
public final class HoldfastExtension implements ParameterResolver, AfterEachCallback, AfterAllCallback {
  private static final ExtensionContext.Namespace NAMESPACE =
      ExtensionContext.Namespace.create(HoldfastExtension.class);
  private static final Set<Class<?>> TYPES = Set.of(Server.class, Link.class, HoldfastClient.class);

  private record Fixture(Server server, Link link, HoldfastClient client) {}

  private final Supplier<Server> starter;

  /** Creates an extension that starts servers with {@link Server#start()}. */
  public HoldfastExtension() {
    this(Server::start);
  }

  /**
   * Creates an extension for {@code RegisterExtension}.
   *
   * @param starter starts a single node, for example from a particular executable
   */
  public HoldfastExtension(Supplier<Server> starter) {
    this.starter = Objects.requireNonNull(starter, "starter");
  }

  @Override
  public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
    return TYPES.contains(parameter.getParameter().getType());
  }

  @Override
  public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
    ExtensionContext.Store store = context.getStore(NAMESPACE);
    Fixture fixture = store.get(Fixture.class, Fixture.class); // also searches the enclosing contexts
    if (fixture == null) {
      fixture = start();
      store.put(Fixture.class, fixture);
    }
    Class<?> type = parameter.getParameter().getType();
    return type == Server.class ? fixture.server() : type == Link.class ? fixture.link() : fixture.client();
  }

  private Fixture start() {
    Server server = starter.get();
    try {
      Link link = server.link();
      return new Fixture(server, link, Holdfast.connect(link.url()));
    } catch (RuntimeException e) {
      server.close();
      throw e;
    }
  }

  @Override
  public void afterEach(ExtensionContext context) {
    stop(context);
  }

  @Override
  public void afterAll(ExtensionContext context) {
    stop(context);
  }

  /** Stops the server that was started in this context, but not that of an enclosing one. */
  private static void stop(ExtensionContext context) {
    Fixture fixture = context.getStore(NAMESPACE).remove(Fixture.class, Fixture.class);
    if (fixture == null) {
      return;
    }
    try {
      fixture.link().restore();
    } finally {
      fixture.client().closeNow();
      fixture.server().close();
    }
  }
}

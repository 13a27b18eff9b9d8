import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import type { TestContext } from "node:test";

/** Returns an address that refuses connections. It is the client's end of a connection, so nothing else can take it. */
export async function refusingAddress(t: TestContext): Promise<string> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const socket = connect({ host: "127.0.0.1", port: (server.address() as AddressInfo).port, localAddress: "127.0.0.1" });
  await once(socket, "connect");
  t.after(() => {
    socket.destroy();
    server.close();
  });
  return `127.0.0.1:${socket.localPort!}`;
}

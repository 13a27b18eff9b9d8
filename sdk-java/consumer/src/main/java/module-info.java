/** A sample application that uses the client on the module path. */
module consumer {
  requires dev.holdfast.client;
}

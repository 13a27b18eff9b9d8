/** The Holdfast distributed lock client. Create a client with {@link dev.holdfast.Holdfast}. */
module dev.holdfast.client {
  requires com.google.protobuf;
  requires dev.failsafe.core;
  requires io.grpc;
  requires transitive java.sql;
  requires jdk.unsupported; // Netty needs it for direct buffers, and as an automatic module cannot require it
  requires static io.opentelemetry.api;
  requires static io.opentelemetry.context;
  requires static org.junit.jupiter.api;

  exports dev.holdfast;
  exports dev.holdfast.errors;
  exports dev.holdfast.fence;
  exports dev.holdfast.info;
  exports dev.holdfast.testing;
  exports dev.holdfast.testing.junit;
}

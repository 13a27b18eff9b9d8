/** RPC routing, retries and failure detection over gRPC. Start with {@code Transport}. */
package dev.holdfast.internal.transport;

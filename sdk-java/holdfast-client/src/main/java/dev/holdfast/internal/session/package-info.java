/** Session state: keepalive, deadlines, batching, events and holds. Start with {@code Session}. */
package dev.holdfast.internal.session;

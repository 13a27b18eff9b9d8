/** Implementations of the public interfaces, built on the session and transport packages. */
package dev.holdfast.internal.api;

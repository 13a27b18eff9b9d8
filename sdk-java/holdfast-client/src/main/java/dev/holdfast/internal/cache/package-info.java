/** Cached locks: keeps grants between uses, and queues local callers for them (HF-32). Not part of the API. */
package dev.holdfast.internal.cache;

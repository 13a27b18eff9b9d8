/** Records returned by reads and watches: locks, sessions, events and cluster members. */
package dev.holdfast.info;

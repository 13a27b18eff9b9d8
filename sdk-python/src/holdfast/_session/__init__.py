"""The client side of a session: grants, deadlines, batching, renewal and events."""

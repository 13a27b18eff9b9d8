"""The background thread, waiting primitives and clock that the other layers build on."""

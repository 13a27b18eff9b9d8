"""Delivers RPCs to the cluster: endpoint selection, retries, circuit breakers and HTTP."""

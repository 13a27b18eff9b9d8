"""The public classes, and the coroutines that their blocking and asyncio versions share."""

package dev.holdfast.info;

import dev.holdfast.Claim;
import dev.holdfast.Mode;
import java.time.Duration;
import java.util.List;

/**
 * A waiting request on one name.
 *
 * @param sessionId session of the owner
 * @param owner owner key
 * @param requestId the request ID within the session
 * @param mode mode requested on this name
 * @param claims all claims of the request
 * @param position position in this name's queue, starting at 1
 * @param priority the priority in the wait queue
 * @param age time since it arrived
 * @param waitLeft time left until its wait limit
 * @param metadata the client-supplied metadata
 * @param converts grant that is being converted; 0 for an acquire
 * @param principal the principal that owns the session; empty if authentication is disabled
 */
public record WaiterInfo(
    long sessionId,
    String owner,
    long requestId,
    Mode mode,
    List<Claim> claims,
    int position,
    int priority,
    Duration age,
    Duration waitLeft,
    String metadata,
    long converts,
    String principal) {}

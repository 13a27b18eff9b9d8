package dev.holdfast.info;

import java.time.Duration;

/**
 * One blocker in the chain of an explanation.
 *
 * @param distance the depth in the chain, where 1 is a direct blocker
 * @param blocker the blocker
 * @param age how long it has held or waited
 * @param sessionMetadata metadata of its session
 * @param sessionExpiresIn time left until its session ends unless renewed
 * @param sessionAtRisk whether the renewal of its session is overdue
 */
public record WaitStep(
    int distance,
    Blocker blocker,
    Duration age,
    String sessionMetadata,
    Duration sessionExpiresIn,
    boolean sessionAtRisk) {}

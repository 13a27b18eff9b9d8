package dev.holdfast;

import java.util.List;
import java.util.concurrent.Callable;

/**
 * The most that one run of a job holds at a time (HF-11.28). Create one for each run with
 * {@link HoldfastClient#declare}, because concurrent runs that share it count as one job.
 *
 * <p>It applies to the acquires that a thread starts inside {@link #run} or {@link #call}, to their
 * {@linkplain AcquireOptions#parent(Handle) children}, and to acquires that
 * {@linkplain AcquireOptions#declaration(Declaration) name it}. Declarations do not nest: inside another one, the outer
 * one applies. A declaration is immutable and thread-safe, and needs no cleanup.
 */
public interface Declaration {
  /** {@return the random ID that identifies this run to the server} */
  String id();

  /** {@return the declared names, with their modes and permits} */
  List<Claim> claims();

  /**
   * Runs a task on this thread under the declaration. The task must release its own locks.
   *
   * @param work the task
   */
  void run(Runnable work);

  /**
   * Like {@link #run}, for a task with a result.
   *
   * @param work the task
   * @param <T> the result type
   * @return the task's result
   * @throws Exception if the task throws
   */
  <T> T call(Callable<T> work) throws Exception;
}

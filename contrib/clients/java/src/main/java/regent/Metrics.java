package regent;

/** A copy of one circuit's metrics in this process. */
public final class Metrics {
  public final Circuit.State state;
  /** "agent" while the agent supplies the state, otherwise "local". */
  public final String source;
  /** Calls that have not ended. */
  public final int inFlight;
  /** Attempts by their outcome. */
  public final long successes, failures, neutral;
  /** Attempts that were not the first of their call. */
  public final long retries;
  /** Calls that were not made. */
  public final long rejected;

  Metrics(Admission admission) {
    state = admission.state;
    source = admission.snapshot.present ? "agent" : "local";
    inFlight = admission.inFlight;
    successes = admission.successes;
    failures = admission.failures;
    neutral = admission.neutral;
    retries = admission.retries;
    rejected = admission.rejected;
  }
}

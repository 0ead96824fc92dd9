import regent.Regent;

/** Uses the jar from another package, without a throws clause, and exits without closing. */
public class Usage {
  public static void main(String[] args) {
    String receipt = Regent.circuit("payments").call(() -> "paid");
    Regent.circuit("payments").run(() -> System.out.println(receipt));
  }
}

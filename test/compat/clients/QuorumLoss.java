// Watches a key with jetcd, and writes another one for each event. Arguments: the client URLs, and the key.
import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;

public class QuorumLoss {
  public static void main(String[] args) throws Exception {
    Client client = Client.builder().endpoints(args[0].split(",")).build();
    ByteSequence echo = ByteSequence.from("echo", UTF_8);
    client.getWatchClient().watch(ByteSequence.from(args[1], UTF_8), response -> {
      for (var event : response.getEvents()) {
        ByteSequence value = event.getKeyValue().getValue();
        client.getKVClient().put(echo, value).thenRun(() -> System.out.println(value.toString(UTF_8)));
      }
    });
    Thread.currentThread().join();
  }
}

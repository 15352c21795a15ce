// Watches job/ from revision 2 with jetcd, and prints each confirmation and each key. Argument: the client URL.
import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.options.WatchOption;

public class Resuming {
  public static void main(String[] args) throws Exception {
    Client client = Client.builder().endpoints(args[0]).build();
    WatchOption option = WatchOption.builder().isPrefix(true).withRevision(2).withCreateNotify(true).build();
    client.getWatchClient().watch(ByteSequence.from("job/", UTF_8), option, response -> {
      if (response.isCreatedNotify()) System.out.println("created");
      for (var event : response.getEvents()) System.out.println(event.getKeyValue().getKey().toString(UTF_8));
    });
    Thread.currentThread().join();
  }
}

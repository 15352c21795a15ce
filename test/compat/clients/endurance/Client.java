// Runs the commands of scenario.ts with jetcd. Arguments: HOST:PORT and the lease.
//
// jetcd's own methods take no deadline, and its `close` cancels all calls. So only the watch uses them. The other calls
// use jetcd's stubs on its channel.
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MICROSECONDS;

import com.google.common.util.concurrent.Futures;
import com.google.protobuf.ByteString;
import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.api.KVGrpc;
import io.etcd.jetcd.api.LeaseGrpc;
import io.etcd.jetcd.api.LeaseKeepAliveRequest;
import io.etcd.jetcd.api.LeaseKeepAliveResponse;
import io.etcd.jetcd.api.PutRequest;
import io.etcd.jetcd.api.RangeRequest;
import io.etcd.jetcd.api.RangeResponse;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchResponse;
import io.grpc.ManagedChannel;
import io.grpc.Status;
import io.grpc.stub.StreamObserver;
import java.util.ArrayList;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;

public class Client {
  /** Counts the responses of a stream. */
  static class Counter extends CompletableFuture<Integer> implements StreamObserver<LeaseKeepAliveResponse> {
    int count;

    public void onNext(LeaseKeepAliveResponse response) { count++; }
    public void onError(Throwable error) { completeExceptionally(error); }
    public void onCompleted() { complete(count); }
  }

  static ManagedChannel channelOf(io.etcd.jetcd.Client client) throws Exception {
    var field = client.getClass().getDeclaredField("connectionManager");
    field.setAccessible(true);
    var method = field.getType().getDeclaredMethod("getChannel");
    method.setAccessible(true);
    return (ManagedChannel) method.invoke(field.get(client));
  }

  static int valueBytes(RangeResponse response) {
    return response.getKvsList().stream().mapToInt(pair -> pair.getValue().size()).sum();
  }

  static String outcomeOf(Future<Integer> call) {
    try {
      return call.get().toString();
    } catch (CancellationException error) {
      return "!" + Status.Code.CANCELLED.value();
    } catch (ExecutionException | InterruptedException error) {
      return "!" + Status.fromThrowable(error).getCode().value();
    }
  }

  static Future<Integer> start(ManagedChannel channel, String[] words) {
    var stub = KVGrpc.newFutureStub(channel);
    if (!words[2].equals("0")) stub = stub.withDeadlineAfter(Long.parseLong(words[2]), MICROSECONDS);
    var key = ByteString.copyFromUtf8(words[3]);
    if (words[0].equals("get")) {
      var request = RangeRequest.newBuilder().setKey(key).setRangeEnd(ByteString.copyFromUtf8(words[4]));
      return Futures.lazyTransform(stub.range(request.build()), Client::valueBytes);
    }
    var value = ByteString.copyFrom(new byte[Integer.parseInt(words[4])]);
    var request = PutRequest.newBuilder().setKey(key).setValue(value);
    return Futures.lazyTransform(stub.put(request.build()), response -> 0);
  }

  public static void main(String[] args) throws Exception {
    // The threads of the client would keep the process alive after a failure.
    Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      System.exit(1);
    });
    var client = io.etcd.jetcd.Client.builder().endpoints("http://" + args[0]).build();
    var channel = channelOf(client);
    var renewal = LeaseKeepAliveRequest.newBuilder().setID(Long.parseLong(args[1])).build();
    var lease = LeaseGrpc.newBlockingV2Stub(channel).leaseKeepAlive();
    // The queue also takes the failures of the watch, which then fail the cast.
    var watched = new LinkedBlockingQueue<Object>();
    var option = WatchOption.builder().withCreateNotify(true).build();
    var watch = client.getWatchClient().watch(ByteSequence.from("watched", UTF_8), option, watched::add, watched::add);
    watched.take();
    System.out.println("ready");

    List<Future<Integer>> started = new ArrayList<>();
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
      String[] words = lines.nextLine().split(" ");
      switch (words[0]) {
        case "put", "get" -> {
          for (int i = Integer.parseInt(words[1]); i > 0; i--) started.add(start(channel, words));
        }
        case "streams" -> {
          for (int i = Integer.parseInt(words[1]); i > 0; i--) {
            var counter = new Counter();
            var requests = LeaseGrpc.newStub(channel).leaseKeepAlive(counter);
            requests.onNext(renewal);
            requests.onCompleted();
            started.add(counter);
          }
        }
        case "cancel" -> started.get(started.size() - 1).cancel(true);
        case "collect" -> {
          System.out.println(String.join(" ", started.stream().map(Client::outcomeOf).toList()));
          started.clear();
        }
        case "event" -> {
          var event = ((WatchResponse) watched.take()).getEvents().get(0);
          System.out.println(event.getKeyValue().getValue().toString(UTF_8));
        }
        case "renew" -> {
          lease.write(renewal);
          System.out.println(lease.read().getTTL());
        }
        case "close" -> {
          channel.shutdown();
          System.out.println("closed");
        }
        case "leave" -> {
          watch.close();
          lease.halfClose();
          System.out.println("left");
        }
        default -> throw new IllegalArgumentException(words[0]);
      }
    }
  }
}

// A client sends a liveness query whenever a response is slow, as on a busy machine. Mocks must not count it.

import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import okhttp3.mockwebserver.MockResponse;
import okhttp3.mockwebserver.QueueDispatcher;
import okhttp3.mockwebserver.RecordedRequest;

/** Returns the enqueued responses, and records their requests. Liveness queries bypass both. */
class ScriptedResponses extends QueueDispatcher {
    final BlockingQueue<RecordedRequest> requests = new LinkedBlockingQueue<>();

    @Override
    public MockResponse dispatch(RecordedRequest request) throws InterruptedException {
        if ("/v1/sys/leader".equals(request.getPath())) {
            return new MockResponse().setHeader("content-type", "application/json").setBody("{\"ha_enabled\": false}");
        }
        requests.put(request);
        return super.dispatch(request);
    }
}

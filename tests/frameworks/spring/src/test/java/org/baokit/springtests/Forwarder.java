package org.baokit.springtests;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;

/** Forwards connections to OpenBao. While it is down, it closes them instead. */
final class Forwarder implements AutoCloseable {
  volatile boolean isDown;
  private final ServerSocket listener = new ServerSocket(0, 50, InetAddress.getLoopbackAddress());

  Forwarder() throws IOException {
    spawn(this::accept);
  }

  String url() {
    return "http://127.0.0.1:" + listener.getLocalPort();
  }

  @Override
  public void close() throws IOException {
    listener.close();
  }

  private void accept() {
    URI target = URI.create(Servers.OPENBAO);
    try {
      while (!listener.isClosed()) {
        Socket client = listener.accept();
        Socket server = new Socket(target.getHost(), target.getPort());
        spawn(() -> copy(client, server));
        spawn(() -> copy(server, client));
      }
    } catch (IOException closed) {
      // The test is over.
    }
  }

  private void copy(Socket from, Socket to) {
    byte[] buffer = new byte[8192];
    try (from;
        to) {
      for (int count; (count = from.getInputStream().read(buffer)) > 0 && !isDown; ) {
        to.getOutputStream().write(buffer, 0, count);
      }
    } catch (IOException closed) {
      // The other direction closed both sockets.
    }
  }

  private static void spawn(Runnable task) {
    Thread thread = new Thread(task);
    thread.setDaemon(true);
    thread.start();
  }
}

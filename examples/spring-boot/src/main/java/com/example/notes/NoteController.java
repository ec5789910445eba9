package com.example.notes;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.security.MessageDigest;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.http.HttpStatus;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestHeader;
import org.springframework.web.bind.annotation.RequestParam;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.server.ResponseStatusException;

@RestController
class NoteController {
  private final NoteRepository notes;
  private final byte[] apiKey;

  NoteController(NoteRepository notes, Settings settings) {
    this.notes = notes;
    this.apiKey = settings.apiKey().getBytes(UTF_8);
  }

  /** Stores a note, and returns its ID. */
  @PostMapping("/notes")
  Long add(@RequestHeader("X-Api-Key") String key, @RequestParam String text) {
    if (!MessageDigest.isEqual(key.getBytes(UTF_8), apiKey)) {
      throw new ResponseStatusException(HttpStatus.FORBIDDEN);
    }
    return notes.save(new Note(text)).id;
  }

  /** The secret's key {@code notes.api-key}. */
  @ConfigurationProperties("notes")
  record Settings(String apiKey) {}
}

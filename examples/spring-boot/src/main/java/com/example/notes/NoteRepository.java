package com.example.notes;

import org.springframework.data.repository.CrudRepository;

interface NoteRepository extends CrudRepository<Note, Long> {}

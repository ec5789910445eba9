INSERT INTO photo (id) VALUES (1);

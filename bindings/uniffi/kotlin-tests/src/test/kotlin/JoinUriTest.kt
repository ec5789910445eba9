// The shared vectors of `joinUri`, which the flow server doesn't serve.

import com.fasterxml.jackson.databind.ObjectMapper
import org.baokit.BaokitException
import org.baokit.joinUri
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Test
import java.io.File

class JoinUriTest {
    @Test
    fun `every vector gives its result`() {
        val cases = ObjectMapper().readTree(File(given("BAOKIT_URI_JOIN")))["cases"]
        assertFalse(cases.isEmpty)
        for (case in cases) {
            val result = try {
                joinUri(case["folder"].asText(), case["name"].asText(), case.text("key"))
            } catch (error: BaokitException) {
                error.code
            }
            assertEquals(case.text("canonical") ?: case.text("code"), result, "$case")
        }
    }
}

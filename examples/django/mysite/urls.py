"""One view, which records a visit and shows the database user that served it."""

from django.db import connection
from django.http import HttpRequest, JsonResponse
from django.urls import path

from .models import Visit


def visit(_request: HttpRequest) -> JsonResponse:
    Visit.objects.create()
    with connection.cursor() as cursor:
        cursor.execute("SELECT current_user")
        (user,) = cursor.fetchone()
    return JsonResponse({"visits": Visit.objects.count(), "user": user})


urlpatterns = [path("", visit)]
